// What files, payloads and replicas need from a boxed type of value.

public import ApusKeyspace
public import ApusProtocol

/// A boxed value with an RDB format. An append-only file and a slot migration carry it in a RESTORE command.
public protocol StoredValue: BoxedValue {
    static var format: ValueFormat { get }
    /// The version of a module's fields that `write` writes for this value.
    var encoding: UInt64 { get }

    /// Reads what `write` has written. The bytes cannot be trusted, and a count in them must not decide an allocation.
    init(from decoder: inout RDBDecoder) throws(RDBError)
    /// Writes the value without its type, and without the id and the end mark of a module.
    func write(to encoder: inout RDBEncoder)
}

extension StoredValue {
    public var encoding: UInt64 { Self.format.encoding }
}

/// A value whose RDB form keeps all that commands can see, so that it serves as the plain form of a cold value.
public protocol ExactlyStoredValue: StoredValue {}

extension ExactlyStoredValue {
    public static var hasPlainForm: Bool { true }

    public var plainForm: [UInt8] {
        var encoder = RDBEncoder(version: Self.format.leastVersion, compresses: false)
        encoder.write(byte: UInt8(encoding))
        write(to: &encoder)
        return encoder.bytes
    }

    public static func make(fromPlainForm bytes: Bytes) -> Self {
        var decoder = RDBDecoder(bytes[1..<bytes.count], version: format.leastVersion)
        decoder.moduleEncoding = Int(bytes[0])
        do { return try Self(from: &decoder) } catch { preconditionFailure("a plain form is invalid: \(error)") }
    }
}

/// A value that commands can restore piece by piece, so that a large one needs no payload.
public protocol PiecewiseValue: StoredValue {
    /// Takes a key, a cursor and a piece.
    static var loadingCommand: String { get }

    func forEachPiece(_ body: (_ cursor: Int64, Bytes) -> Void)
}

/// How a type is marked in a file, and how a reader finds the end of a value without decoding it.
public struct ValueFormat: Sendable {
    let number: UInt8
    /// With the encoding that is usually written in its lowest bits.
    let moduleID: UInt64?
    /// Nil for a type that is no module.
    public private(set) var module: ModuleFormat?
    /// Whether COPY works. A module of Redis may refuse it, and a replica of Redis could then not follow.
    public private(set) var allowsCopy = true
    /// The oldest version of the format that has the type.
    public let leastVersion: RDBVersion
    /// The layout of a key with its value.
    let layout: RDBLayout

    /// A type that has a number of its own in the versions of Redis.
    public init(type number: UInt8, since version: RDBVersion, layout: [RDBPart]) {
        (self.number, moduleID, leastVersion, self.layout) = (number, nil, version, RDBLayout([.string] + layout))
    }

    /// A type that is a module in Redis. Its values consist of the numbers and strings of a module.
    ///
    /// - Parameters:
    ///   - name: nine characters.
    ///   - encoding: the version of the fields that `write` writes.
    ///   - encodings: those that `init(from:)` reads. It finds the present one in `RDBDecoder.moduleEncoding`.
    public init(
        module name: String,
        encoding: UInt64 = 0,
        reading encodings: ClosedRange<Int> = 0...0,
        allowsCopy: Bool = false
    ) {
        moduleID = idOfModule(named: name, encoding: encoding)
        module = ModuleFormat(name: name, encodings: encodings)
        self.allowsCopy = allowsCopy
        (number, leastVersion, layout) = (RDBOpcode.moduleValue, RDBVersion(9), .keyAndModule)
    }

    public var isModule: Bool { moduleID != nil }
    public var encoding: UInt64 { (moduleID ?? 0) & 1023 }

    fileprivate func reads(module id: UInt64) -> Bool {
        moduleID.map { $0 >> 10 } == id >> 10 && module?.encodings.contains(Int(id & 1023)) == true
    }
}

/// The kinds of the fields in a module's value.
private enum ModuleField: UInt64 {
    case end = 0
    case number = 2
    case double = 4
    case string = 5
}

extension AnyBox {
    /// Nil for a type that cannot be saved.
    public var format: ValueFormat? { (type as? any StoredValue.Type)?.format }
}

extension [any StoredValue.Type] {
    /// The type that has a number of its own.
    func type(numbered number: UInt8, in version: RDBVersion) -> Element? {
        first { !$0.format.isModule && $0.format.number == number && version.includes($0.format.leastVersion) }
    }

    func type(ofModule id: UInt64) -> Element? { first { $0.format.reads(module: id) } }

    /// The name of a module's type that cannot be read. It has the encoding if others of the type can be read.
    func name(ofUnreadableModule id: UInt64) -> String {
        let isKnown = contains { $0.format.moduleID.map { $0 >> 10 } == id >> 10 }
        return moduleName(id) + (isKnown ? " in encoding \(id & 1023)" : "")
    }
}

extension RDBEncoder {
    mutating func write(boxed value: any StoredValue) {
        let format = Swift.type(of: value).format
        write(typeNumber: format.number, since: format.leastVersion)
        if let id = format.moduleID { write(length: id & ~1023 | value.encoding) }
        value.write(to: &self)
        if format.isModule { write(length: ModuleField.end.rawValue) }
    }

    public mutating func write(moduleNumber number: UInt64) {
        write(length: ModuleField.number.rawValue)
        write(length: number)
    }

    public mutating func write(moduleDouble number: Double) {
        write(length: ModuleField.double.rawValue)
        write(fixed: number.bitPattern)
    }

    /// Begins a string whose bytes follow with `write(raw:)`.
    public mutating func beginModuleString(byteCount: Int) {
        write(length: ModuleField.string.rawValue)
        write(length: UInt64(byteCount))
    }

    /// - Parameter compressing: false for bytes that are not worth trying.
    public mutating func write(moduleString string: Bytes, compressing: Bool = true) {
        write(length: ModuleField.string.rawValue)
        if compressing { write(string: string) } else { write(uncompressed: string) }
    }
}

extension RDBDecoder {
    /// Reads a value after its type, which for a module begins with the id.
    mutating func readBoxed<Value: StoredValue>(
        _: Value.Type,
        key: Bytes,
        expiry: Int64?,
        in keyspace: Keyspace
    ) throws(RDBError) -> DetachedEntry {
        let start = offset
        if Value.format.isModule { moduleEncoding = Int(try readLength() & 1023) }
        let value = try Value(from: &self)
        if Value.format.isModule { try read(.end) }
        guard value.count > 0 else { throw .emptyCollection(offset: start) }
        return keyspace.makeDetached(boxing: value, key: key, expiry: expiry)
    }

    /// Returns the type among `types` that a value with this type number has. The decoder must be before the value.
    func boxedType(numbered number: UInt8, among types: [any StoredValue.Type]) -> (any StoredValue.Type)? {
        guard number == RDBOpcode.moduleValue else { return types.type(numbered: number, in: version) }
        var ahead = self
        return (try? ahead.readLength()).flatMap(types.type(ofModule:))
    }

    public mutating func readModuleNumber() throws(RDBError) -> UInt64 {
        try read(.number)
        return try readLength()
    }

    public mutating func readModuleNumber(in range: ClosedRange<Int>) throws(RDBError) -> Int {
        let found = try readModuleNumber()
        guard let number = Int(exactly: found), range.contains(number) else {
            throw .invalidValue(
                "the number \(found) is not from \(range.lowerBound) to \(range.upperBound)",
                offset: offset
            )
        }
        return number
    }

    public mutating func readModuleDouble() throws(RDBError) -> Double {
        try read(.double)
        return Double(bitPattern: try readFixed(UInt64.self))
    }

    public mutating func readModuleString() throws(RDBError) -> RDBString {
        try read(.string)
        return try readString()
    }

    /// Like `readModuleString`, for a string that may have gigabytes.
    public mutating func readLongModuleString() throws(RDBError) -> RDBLongString {
        try read(.string)
        return try readLongString()
    }

    private mutating func read(_ field: ModuleField) throws(RDBError) {
        let start = offset
        guard try readLength() == field.rawValue else { throw .brokenCollection(offset: start) }
    }
}
