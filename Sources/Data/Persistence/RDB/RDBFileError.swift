// The reasons why an RDB file cannot be read, as texts for the log.

/// An error in an RDB file, with its position.
public struct RDBFileError: Error, Equatable {
    public enum Reason: Equatable, Sendable {
        case data(RDBError)
        case noMagic([UInt8])
        /// The whole file is compressed in another way than with LZ4 or Zstandard.
        case unknownCompression
        /// The file is compressed, and its frame is invalid for this reason. The position is that in the compressed file.
        case brokenFrame(String)
        case unreadableVersion(Int, newest: Int)
        case unreadableType(UInt8, RDBVersion)
        case unreadableItem(UInt8)
        /// The file contains data of a module. This server does not support modules.
        case moduleData(name: String)
        case missingDatabase(Int, count: Int)
        case wrongChecksum(expected: UInt64, actual: UInt64)
        case endsTooEarly
        /// See `RDBReadingRules.greatestGrowth`.
        case growsTooMuch(limit: Int)
        /// The server refuses the Lua source of a library, with this error. The position is unknown.
        case invalidLibrary(String)
        case invalidTransaction
        /// A feature refuses the data of its module, for this reason. The position is unknown.
        case invalidModuleData(String)
    }

    public let reason: Reason
    /// The position in the file. In a compressed file, it counts decompressed bytes, except for `brokenFrame`.
    public let offset: Int
    /// The key whose value has the error.
    public let key: [UInt8]?

    public static func invalidLibrary(_ text: String) -> RDBFileError { RDBFileError(.invalidLibrary(text), at: 0) }
    public static func invalidModuleData(_ text: String) -> RDBFileError {
        RDBFileError(.invalidModuleData(text), at: 0)
    }
    public static var invalidTransaction: RDBFileError { RDBFileError(.invalidTransaction, at: 0) }

    init(_ reason: Reason, at offset: Int, key: [UInt8]? = nil) {
        (self.reason, self.offset, self.key) = (reason, offset, key)
    }
}

extension RDBFileError: CustomStringConvertible {
    public var description: String {
        if case .invalidLibrary = reason { return reason.text }
        if case .invalidTransaction = reason { return reason.text }
        if case .invalidModuleData = reason { return reason.text }
        guard let key else { return "\(reason.text) at byte \(offset)" }
        let name = String(decoding: key.prefix(100), as: UTF8.self)
        let opening = if case .data = reason { "integrity check failed: " } else { "" }
        return "\(opening)\(reason.text) at byte \(offset), in the value of key '\(name)'"
    }
}

extension RDBFileError.Reason {
    var text: String {
        switch self {
        case .data(let error): error.reason
        case .noMagic(let start):
            "this is not an RDB file: it begins with '\(String(decoding: start, as: UTF8.self))', not with REDIS or VALKEY,"
        case .unknownCompression:
            "the whole file is compressed, but not with LZ4 or zstd: save it again with 'rdbcompression yes'"
        case .brokenFrame(let error): "the compressed file is invalid (\(error))"
        case .unreadableVersion(let version, let newest) where version > newest:
            "RDB version \(version) is newer than \(newest), the newest that this server reads,"
        case .unreadableVersion(let version, _): "there is no RDB version \(version)"
        case .unreadableType(let type, let version):
            "the value is \(nameOfMissingType(type, in: version) ?? "of the unknown type \(type)"), which this server does not have,"
        case .unreadableItem(let opcode): "there is \(nameOfUnreadableItem(opcode)), which this server cannot read,"
        case .moduleData(let name): "there are data of the module type '\(name)', which this server does not have,"
        case .invalidTransaction: "the record of a transaction is damaged, or has a newer format"
        case .invalidModuleData(let text): "\(text). With rdb-skip-module-data, the keys are loaded without that"
        case .invalidLibrary(let text): "a library of functions cannot be loaded: \(text)"
        case .missingDatabase(let number, let count):
            "there are keys in database \(number), but this server has only \(count) databases,"
        case .wrongChecksum(let expected, let actual):
            "RDB CRC error: the checksum in the file is \(String(expected, radix: 16)), but that of its bytes is "
                + "\(String(actual, radix: 16)),"
        case .endsTooEarly: "the file ends too early"
        case .growsTooMuch(let limit):
            "the values need over \(limit) bytes, far more than the file has (a higher maxmemory allows that),"
        }
    }
}

private func nameOfUnreadableItem(_ opcode: UInt8) -> String {
    switch opcode {
    case RDBOpcode.hashTemplate: "a command within a forkless snapshot of Valkey (SAVE there writes a file without any)"
    case RDBOpcode.earlyLibrary: "a function of a release candidate of Redis 7.0"
    default: "an item of the unknown kind \(opcode)"
    }
}

/// Returns a description of a type that cannot be read.
func nameOfMissingType(_ type: UInt8, in version: RDBVersion) -> String? {
    switch (type, version.isValkey) {
    case (6, _): "module data of a release candidate of Redis 4.0"
    case (23, true): "a path hash"
    case (28, false): "an array"
    case (29...32, false): "a compact hash in an unknown form"
    case (36, false): "the state of a GCRA rate limiter"
    default: nil
    }
}
