// The items that `RDBFileReader` returns, and the loading of a key into a keyspace.

public import ApusKeyspace
public import ApusProtocol

public enum RDBItem: Sendable {
    /// The first item.
    case version(RDBVersion)
    /// An AUX field, such as "redis-ver" or "repl-offset".
    case fact(name: [UInt8], value: [UInt8])
    /// The source text of a function library.
    case library([UInt8])
    /// The following keys are in this database.
    case database(Int)
    /// The numbers of keys in the database, and of keys with an expiry. They are hints.
    case sizes(keyCount: Int, volatileCount: Int)
    /// The numbers of keys in a slot, and of keys with an expiry. They are hints.
    case slotSizes(slot: Int, keyCount: Int, volatileCount: Int)
    /// The writer, a node of Valkey, was importing these slots.
    case slotImport(job: [UInt8], slots: [ClosedRange<Int>])
    case key(RDBKey)
    /// Data of one of `RDBReadingRules.moduleNames`.
    case moduleData(ModuleData)
    /// Data of a module, which were skipped. `key` is nil unless they are the value of a key.
    case skippedModule(name: String, key: [UInt8]?)
    /// The last item.
    case end
}

/// A key in a file, with its value in the format of the file. Any thread can decode it.
///
/// Memory: retains the whole `RDBBlock` that contains the value, so release an `RDBKey` as soon as it is decoded.
public struct RDBKey: Sendable {
    public let database: Int
    /// In Unix milliseconds. The key may have expired already.
    public let expiry: Int64?
    /// The idle time or access frequency of the key; nil if it was not saved.
    public let access: RDBAccess?
    public let isBlessed: Bool
    private(set) var valueType: RDBValueType
    /// The position of the value in the file, after decompression if the whole file is compressed.
    public let offset: Int

    let version: RDBVersion
    private(set) var block: RDBBlock
    private(set) var name: Name
    private(set) var value: Range<Int>
    /// The encoded messages of a stream, if the file has them before the key.
    let producers: [UInt8]?
    let longestString: Int

    enum Name: Sendable {
        case inBlock(Range<Int>)
        /// In the file, the key is an integer or compressed.
        case decoded([UInt8])
    }

    /// The type of the value; nil for a boxed one.
    public var type: RDBType? { if case .builtIn(let type) = valueType { type } else { nil } }

    public var isOfModule: Bool { valueType.number == RDBOpcode.moduleValue }

    /// The size of the value in the file.
    public var byteCount: Int { value.count }

    /// Lends the bytes of the key to `body`.
    public func withName<Result: ~Copyable, Failure: Error>(
        _ body: (Bytes) throws(Failure) -> Result
    ) throws(Failure) -> Result {
        switch name {
        case .inBlock(let range): try body(block[range])
        case .decoded(let bytes): try bytes.withBytes(body)
        }
    }

    /// The key's name without a copy; nil if the file stores the name compressed or as an integer. The bytes are valid
    /// as long as this `RDBKey` exists.
    public var nameInBlock: Bytes? { if case .inBlock(let range) = name { block[range] } else { nil } }

    mutating func replaceValue(by bytes: [UInt8], of type: RDBType) {
        name = .decoded(withName { $0.array })
        (block, value, valueType) = (RDBBlock(capacity: bytes.count), bytes.indices, .builtIn(type))
        bytes.withBytes(block.append)
    }

    public enum Loading: Sendable {
        case done
        /// The key exists already. A file of a healthy server has each key once.
        case duplicate
        /// The value is an empty collection, as some old servers have saved them. No key is created.
        case empty
    }

    /// Decodes the value and stores it in `keyspace`, unless the key exists there.
    ///
    /// - Parameters:
    ///   - databaseCount: the databases that may have keys; nil for all.
    ///   - isStaged: whether to store the key in a staged database, which clients do not see until it replaces the
    ///     current one.
    ///   - isLastUse: whether the encoded value may be freed while it is decoded. It cannot be decoded again then.
    public func load(
        into keyspace: Keyspace,
        databaseCount: Int? = nil,
        isStaged: Bool = false,
        isLastUse: Bool = false
    ) throws(RDBFileError)
        -> Loading
    {
        let count = databaseCount ?? keyspace.databaseCount
        guard database < count else {
            throw RDBFileError(.missingDatabase(database, count: count), at: offset)
        }
        let database = isStaged ? keyspace.staged(database) : database
        return try withName { (name) throws(RDBFileError) in
            let key = keyspace.key(name, in: database)
            guard !keyspace.contains(key, in: database, writing: true) else { return .duplicate }
            guard let entry = try decode(name, in: keyspace, isLastUse: isLastUse) else { return .empty }
            keyspace.attachNew(entry, as: key, in: database)
            keyspace.report(.key(key, database: database, .loaded))
            return .done
        }
    }

    /// Decodes the value only to see whether it is valid.
    func check(in keyspace: Keyspace) throws(RDBFileError) {
        _ = try withName { (name) throws(RDBFileError) in try decode(name, in: keyspace) != nil }
    }

    /// Returns nil for a collection without elements.
    private func decode(_ name: Bytes, in keyspace: Keyspace, isLastUse: Bool = false) throws(RDBFileError)
        -> DetachedEntry?
    {
        do throws(RDBError) {
            var decoder = RDBDecoder(block[value], version: version)
            decoder.longestString = longestString
            decoder.mayDiscardBytes = isLastUse && value.count >= RDBBlock.largeByteCount
            let entry = try decoder.readValue(of: valueType, key: name, expiry: expiry, in: keyspace)
            guard decoder.isAtEnd else {
                throw .bytesLeft(value.count - decoder.offset, offset: decoder.offset)
            }
            if let producers { try entry.withEntry { load(producers, into: $0, keyspace) }.get() }
            entry.withEntry { keyspace.setAccess(access, of: $0) }
            if isBlessed { entry.bless() }
            return entry
        } catch .emptyCollection {
            return nil
        } catch {
            throw RDBFileError(.data(error), at: offset + error.offset, key: name.array)
        }
    }

    private func load(_ producers: [UInt8], into entry: Entry, _ keyspace: Keyspace) -> Result<Void, RDBError> {
        Result { () throws(RDBError) in
            guard entry.type == .stream else { throw .brokenCollection(offset: 0) }
            try producers.withBytes { (bytes) throws(RDBError) in
                var decoder = RDBDecoder(bytes, version: version)
                try decoder.readMessages(into: StreamValue(entry: entry, keyspace: keyspace))
            }
        }
    }
}

extension Keyspace {
    /// Applies the idle time or access frequency from a file to `entry`. An LFU eviction policy ignores the idle time;
    /// other policies ignore the frequency.
    fileprivate func setAccess(_ access: RDBAccess?, of entry: Entry) {
        switch access {
        case .idleSeconds(let seconds): setIdleSeconds(seconds, of: entry)
        case .frequency(let frequency): setFrequency(frequency, of: entry)
        case nil: break
        }
    }
}
