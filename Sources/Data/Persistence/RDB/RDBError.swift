// The errors in RDB data, as texts for the log.

public import ApusProtocol

/// An error in RDB data. Its offset counts from the first byte that the decoder was given.
public enum RDBError: Error, Equatable {
    case truncated(offset: Int, missing: Int)
    case unknownType(UInt8, offset: Int)
    case unknownLengthForm(UInt8, offset: Int)
    case unknownStringForm(UInt8, offset: Int)
    /// A special encoding of a string was found instead of a length.
    case stringInPlaceOfLength(offset: Int)
    case lengthTooLarge(UInt64, offset: Int)
    case brokenCompression(LZFError, offset: Int)
    case bytesLeft(Int, offset: Int)
    /// A collection is malformed, or has an invalid or duplicate element.
    case brokenCollection(offset: Int)
    case emptyCollection(offset: Int)
    case unknownModuleItem(UInt64, offset: Int)
    /// A value cannot be loaded for this reason.
    case invalidValue(String, offset: Int)
}

extension RDBError: CustomStringConvertible {
    public var description: String { "\(reason) at byte \(offset)" }

    public var offset: Int {
        switch self {
        case .truncated(let offset, _), .unknownType(_, let offset), .unknownLengthForm(_, let offset),
            .unknownStringForm(_, let offset), .stringInPlaceOfLength(let offset), .lengthTooLarge(_, let offset),
            .brokenCompression(_, let offset), .bytesLeft(_, let offset), .brokenCollection(let offset),
            .emptyCollection(let offset), .unknownModuleItem(_, let offset), .invalidValue(_, let offset):
            offset
        }
    }

    /// The error without its position.
    var reason: String {
        switch self {
        case .truncated(_, let missing): "the data ends too early: at least \(missing) more bytes are needed"
        case .unknownType(let type, _): "the type \(type) is unknown"
        case .unknownLengthForm(let form, _): "the length encoding \(form) is unknown"
        case .unknownStringForm(let form, _): "the string encoding \(form) is unknown, 0 to 3 are valid"
        case .stringInPlaceOfLength: "there is a string where a length was expected"
        case .lengthTooLarge(let length, _): "the length \(length) is too large for the data"
        case .brokenCompression(let error, _): "a compressed string is invalid (\(error))"
        case .bytesLeft(let count, _): "\(count) unexpected bytes follow the value"
        case .brokenCollection: "the collection is inconsistent"
        case .invalidValue(let reason, _): reason
        case .emptyCollection: "the collection is empty"
        case .unknownModuleItem(let kind, _): "the kind \(kind) of module data is unknown, 0 to 5 are valid"
        }
    }
}
