// The data of a module that belong to no key, such as the definitions of indexes.
//
//     0xF7 id  2 when  fields  0        `when` is 1 before the keys, and 2 after them

internal import ApusProtocol

/// A type of a module, with the versions of its fields that Apus reads.
public struct ModuleFormat: Sendable {
    public let name: String
    public let encodings: ClosedRange<Int>

    public init(name: String, encodings: ClosedRange<Int>) { (self.name, self.encodings) = (name, encodings) }

    public var encodingsText: String {
        "\(encodings.lowerBound)" + (encodings.count > 1 ? " to \(encodings.upperBound)" : "")
    }
}

public struct ModuleData: Sendable {
    /// Nine characters.
    public let name: String
    /// The version of the fields.
    public let encoding: Int
    /// The numbers and strings of the module, without the end mark.
    public let fields: [UInt8]
    /// Whether the module expects the data after the keys. Only the mark says so, because Redis reads them at any place.
    public var followsKeys = false

    public init(name: String, encoding: Int, fields: [UInt8]) {
        self.name = name
        self.encoding = encoding
        self.fields = fields
    }

    /// Whether the data are only the count 0, which two modules of Redis Stack save even if nobody has used them.
    var isPlaceholder: Bool { ["graphdata", "GearsType"].contains(name) && (fields.isEmpty || fields == [2, 0]) }

    /// - Parameter end: the offset after the end mark.
    init(from decoder: inout RDBDecoder, until end: Int) throws(RDBError) {
        let id = try decoder.readLength()
        name = moduleName(id)
        encoding = Int(id & 1023)
        if decoder.offset < end - 1 { _ = try decoder.readModuleNumber() }
        fields = try decoder.read(byteCount: max(0, end - 1 - decoder.offset)).array
    }
}

extension RDBFileEncoder {
    /// The name of the AUX fields with data that a feature could also derive from the keys.
    public static let cacheFact = "apus-cache"

    /// Must be called before the first key.
    public mutating func write(_ data: ModuleData) {
        encoder.write(byte: RDBOpcode.moduleData)
        encoder.write(length: idOfModule(named: data.name, encoding: UInt64(data.encoding)))
        encoder.write(moduleNumber: data.followsKeys ? 2 : 1)
        data.fields.withBytes { encoder.write(raw: $0) }
        encoder.write(length: 0)
    }
}

/// The characters in the name of a module's type, by their numbers of six bits.
private let moduleAlphabet = Array("ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_")

/// An id has nine characters of six bits each, and ten bits for the encoding.
func idOfModule(named name: String, encoding: UInt64) -> UInt64 {
    precondition(name.count == 9, "the name of a module's type has nine characters")
    return name.reduce(0) { $0 << 6 | UInt64(moduleAlphabet.firstIndex(of: $1) ?? 0) } << 10 | encoding
}

func moduleName(_ id: UInt64) -> String {
    String((1...9).map { moduleAlphabet[Int(id >> UInt64(64 - 6 * $0) & 0x3F)] })
}
