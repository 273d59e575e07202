// Encodes a whole RDB file:
//
//     REDIS0010                   or a later version; hash fields with an expiry need REDIS0012 or VALKEY080
//     0xFA name value             an AUX field ("fact") about the server that wrote the file; repeatable
//     0xF5 source                 a function library; repeatable
//     0xFE number                 the beginning of a database
//     0xFB keys keys-with-expiry  the numbers of its keys
//     [0xFA apus-producers value] the messages of the next key, a stream, if the version has no place for them
//     [0xFC milliseconds] [0xF8 idle seconds or 0xF9 frequency] [0xF1, if blessed] type key value    a key; repeatable
//     0xFF checksum               the end; the checksum covers everything before it

public import ApusKeyspace
public import ApusProtocol

/// Encodes an RDB file sequentially. The bytes stay in memory, or are passed to `output` in blocks, usually of about 64
/// KiB.
public struct RDBFileEncoder {
    var encoder: RDBEncoder
    /// The consumer groups of the large stream that is being written. They are written after the stream's entries.
    var groups: CopiedGroups?
    private let hasChecksum: Bool
    private let isInMemory: Bool

    /// Begins a file that stays in memory. Its version is `.redis7`, or `.valkey9` if a hash field has an expiry.
    ///
    /// - Parameters:
    ///   - compresses: whether long strings are compressed (`rdbcompression`).
    ///   - facts: the AUX fields, such as "redis-ver", in the order in which they are written.
    public init(compresses: Bool = true, facts: [(name: String, value: String)]) {
        self.init(RDBEncoder(compresses: compresses), hasChecksum: true, isInMemory: true, facts)
    }

    /// Begins a file that is passed to `output` in blocks.
    ///
    /// - Parameters:
    ///   - version: the RDB version. Hash fields with an expiry need at least `.redis74`.
    ///   - hasChecksum: whether the file gets a checksum (`rdbchecksum`).
    ///   - output: gets the bytes of the file. They are valid during the call.
    public init(
        version: RDBVersion,
        compresses: Bool = true,
        hasChecksum: Bool = true,
        facts: [(name: String, value: String)],
        output: @escaping (Bytes) -> Void
    ) {
        let encoder = RDBEncoder(version: version, compresses: compresses, output: output)
        self.init(encoder, hasChecksum: hasChecksum, isInMemory: false, facts)
    }

    private init(
        _ encoder: RDBEncoder,
        hasChecksum: Bool,
        isInMemory: Bool,
        _ facts: [(name: String, value: String)]
    ) {
        (self.encoder, self.hasChecksum, self.isInMemory) = (encoder, hasChecksum, isInMemory)
        encoder.version.magic.withBytes { self.encoder.write(raw: $0) }
        for fact in facts {
            self.encoder.write(byte: RDBOpcode.fact)
            Array(fact.name.utf8).withBytes { self.encoder.write(string: $0) }
            Array(fact.value.utf8).withBytes { self.encoder.write(string: $0) }
        }
    }

    /// Writes the source text of a function library.
    public mutating func write(library source: Bytes) {
        encoder.write(byte: RDBOpcode.library)
        encoder.write(string: source)
    }

    /// Writes an AUX field whose value is no text.
    public mutating func write(fact name: String, _ value: Bytes) {
        encoder.write(byte: RDBOpcode.fact)
        Array(name.utf8).withBytes { encoder.write(string: $0) }
        encoder.write(string: value)
    }

    /// Begins a database. The counts are hints for the reader.
    public mutating func begin(database: Int, keyCount: Int, volatileCount: Int) {
        encoder.write(byte: RDBOpcode.database)
        encoder.write(length: UInt64(database))
        encoder.write(byte: RDBOpcode.sizes)
        encoder.write(length: UInt64(keyCount))
        encoder.write(length: UInt64(volatileCount))
    }

    /// Switches back to a database for which `begin` was called earlier.
    public mutating func select(database: Int) {
        encoder.write(byte: RDBOpcode.database)
        encoder.write(length: UInt64(database))
    }

    /// Writes the next key of the current database. Its idle time or access frequency is included if eviction uses it,
    /// as in Redis.
    public mutating func write(_ entry: Entry, in keyspace: Keyspace) {
        if entry.type == .stream { writeBeforeKey(StreamValue(entry: entry, keyspace: keyspace).savedMessages) }
        write(
            entry.key,
            expiry: entry.expiry,
            access: keyspace.savedAccess(of: entry).map(RDBAccess.init),
            isBlessed: entry.isBlessed
        ) {
            $0.write(typeAndValueOf: entry, in: keyspace)
        }
    }

    /// The name of the AUX field with the messages of a stream. Redis and Valkey skip fields that they do not know.
    static let producersFact = Array("apus-producers".utf8)

    /// Writes the messages of the next key as an AUX field, unless its value has a place for them.
    mutating func writeBeforeKey(_ messages: SavedMessages?) {
        guard let messages, !encoder.version.hasProducers else { return }
        var value = RDBEncoder(compresses: false)
        value.write(messages)
        encoder.write(byte: RDBOpcode.fact)
        Self.producersFact.withBytes { encoder.write(string: $0) }
        value.bytes.withBytes { encoder.write(string: $0) }
    }

    /// Writes the next key of the current database.
    ///
    /// - Parameter value: writes the type, and then the value.
    public mutating func write(
        _ key: Bytes,
        expiry: Int64?,
        access: RDBAccess?,
        isBlessed: Bool = false,
        value: (inout RDBEncoder) -> Void
    ) {
        if let expiry {
            encoder.write(byte: RDBOpcode.expiry)
            encoder.write(fixed: expiry)
        }
        switch access {
        case .idleSeconds(let seconds):
            encoder.write(byte: RDBOpcode.idleSeconds)
            encoder.write(length: UInt64(max(0, seconds)))
        case .frequency(let frequency):
            encoder.write(byte: RDBOpcode.frequency)
            encoder.write(byte: frequency)
        case nil: break
        }
        if isBlessed { encoder.write(byte: RDBOpcode.blessed) }
        encoder.write(afterType: key)
        value(&encoder)
    }

    /// Completes the file.
    ///
    /// - Returns: the file if it stayed in memory; otherwise an empty array.
    @discardableResult
    public consuming func finish() -> [UInt8] {
        // The version that the data need is known only now, so the header is updated if it is still in memory.
        if isInMemory { encoder.overwriteStart(with: encoder.version.magic) }
        encoder.write(byte: RDBOpcode.end)
        encoder.passOn()
        var checksum = encoder.checksum
        encoder.bytes.withBytes { checksum.update(with: $0) }
        encoder.write(fixed: hasChecksum ? checksum.value : 0)
        encoder.passOn()
        return encoder.bytes
    }
}
