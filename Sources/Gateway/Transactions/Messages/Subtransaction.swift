// The work of one shard in a transaction: its commands, and the keys that it sends or receives as copies.

public import ApusCluster
public import ApusEngine
public import ApusProtocol

public struct Subtransaction: Sendable {
    public var commands: [ShardCommand] = []
    /// At a participant, the keys that the home needs. At the home, the keys of all participants.
    public var transfers: [KeyTransfer] = []
    /// The home's commands on the copied keys. The participant only checks the user's rights to them.
    public var checks: [ShardCommand] = []
    /// The home's keys whose values may end up on another shard.
    public var exports: [KeyName] = []
    /// The keys that have left their MIGRATING slot for this shard.
    public var imports: [KeyName] = []
    /// Set if a command covers the whole shard, such as FLUSHALL. The shard must serve exactly these slots.
    public var expectedSlots: SlotDigest?
    /// Whether the remote session must have watches, and all must be intact.
    public var isWatched = false
}

/// A command in a transaction, or a change that the home has made to a copy.
public struct ShardCommand: @unchecked Sendable {
    /// The place in the transaction of the command, or of the one that has made the change.
    public let index: Int
    public let database: Int
    /// Never changed, so threads can share it.
    public let words: OwnedArguments
    /// Whether the home has published its events already.
    public let isQuiet: Bool

    public init(index: Int, database: Int, words: OwnedArguments, isQuiet: Bool = false) {
        self.index = index
        self.database = database
        self.words = words
        self.isQuiet = isQuiet
    }
}

/// A participant's key on which the home runs commands.
public struct KeyTransfer: Sendable {
    public enum Need: Int, Sendable {
        case value
        /// The commands only overwrite or count the key.
        case presence
        /// The commands only add elements, so it is enough to know whether the key has another type.
        case listToFill, setToFill, sortedSetToFill

        public var isStandIn: Bool { self != .value && self != .presence }
    }

    public let key: KeyName
    public let need: Need
    /// The number of the participant.
    public let part: Int
    /// Filled in by the participant; nil if the home needs no key.
    public var content: KeyContent?
}

public struct KeyContent: Sendable {
    /// As DUMP writes it; empty if any string will do.
    public let payload: [UInt8]
    public let expiry: Int64?
    public let isBlessed: Bool

    public init(payload: [UInt8], expiry: Int64?, isBlessed: Bool = false) {
        self.payload = payload
        self.expiry = expiry
        self.isBlessed = isBlessed
    }
}

// MARK: - Encoding

extension Subtransaction: WireValue {
    init(from reader: inout WireReader) throws(MalformedMessage) {
        commands = try reader.list()
        transfers = try reader.list()
        checks = try reader.list()
        exports = try reader.list()
        imports = try reader.list()
        expectedSlots = try reader.optional()
        isWatched = try reader.flag()
    }

    func write(to writer: inout WireWriter) {
        writer.list(commands)
        writer.list(transfers)
        writer.list(checks)
        writer.list(exports)
        writer.list(imports)
        writer.optional(expectedSlots)
        writer.flag(isWatched)
    }
}

extension ShardCommand: WireValue {
    init(from reader: inout WireReader) throws(MalformedMessage) {
        index = try reader.number()
        database = try reader.number()
        isQuiet = try reader.flag()
        words = try reader.arguments()
    }

    func write(to writer: inout WireWriter) {
        writer.number(index)
        writer.number(database)
        writer.flag(isQuiet)
        let arguments = words.arguments
        writer.number(arguments.count)
        for position in 0..<arguments.count { writer.string(arguments[position]) }
    }
}

extension KeyName: WireValue {
    init(from reader: inout WireReader) throws(MalformedMessage) {
        let database = try reader.number()
        self.init(try reader.string().array, in: database)
    }

    func write(to writer: inout WireWriter) {
        writer.number(database)
        writer.string(bytes)
    }
}

extension KeyTransfer: WireValue {
    init(from reader: inout WireReader) throws(MalformedMessage) {
        key = try reader.value()
        need = try reader.choice()
        part = try reader.number()
        content = try reader.optional()
    }

    func write(to writer: inout WireWriter) {
        writer.value(key)
        writer.number(need.rawValue)
        writer.number(part)
        writer.optional(content)
    }
}

extension KeyContent: WireValue {
    init(from reader: inout WireReader) throws(MalformedMessage) {
        payload = try reader.string().array
        let flags = try reader.number(below: 4)
        expiry = flags & 1 != 0 ? try reader.time() : nil
        isBlessed = flags & 2 != 0
    }

    func write(to writer: inout WireWriter) {
        writer.string(payload)
        // Version 1.2 refuses the second bit, but `requirePortable` keeps blessed keys from that version.
        writer.number((expiry != nil ? 1 : 0) | (isBlessed ? 2 : 0))
        if let expiry { writer.time(expiry) }
    }
}
