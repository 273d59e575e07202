// The steps of a script across shards (docs/internals/scripts.md).
// They need `ClusterFeature.scriptsAcrossShards`.

internal import ApusCluster
internal import ApusCommands
internal import ApusEngine
internal import ApusKeyspace
internal import ApusProtocol

public struct TentativeStep: Sendable {
    enum Action {
        case call(TentativeCall)
        /// Confirms the locks. A shard without effects frees them, and any other prepares.
        ///
        /// The home slot is nil if no shard has changed a key, so that nothing is logged.
        case vote(ParticipantID, homeSlot: Int?)
        /// The term is nil if no participant has an intent.
        case decide(HomeTerm?, participants: [ParticipantID])
        /// Keeps the locks. With a text, the script is slow, and commands on its keys get this error. It has no answer.
        case renew(busyText: String?)
        /// Runs a command without keys outside of the transaction.
        case run(TentativeCall)
        /// Asks for the script or library that a command names.
        case source(ShardCommand)
    }

    let id: TransactionID
    /// The calls of the attempt that the node has run. If it knows another number, it has given up.
    let callCount: Int
    /// The time of all calls, in Unix microseconds.
    let time: Int64
    /// The node gives up if no further step comes for so long.
    let timeoutMilliseconds: Int
    let action: Action
}

/// Locks keys, and runs commands on their drafts.
struct TentativeCall: Sendable {
    struct Options: OptionSet {
        let rawValue: Int

        /// The attempt has no lock on this node or a later one, so it may wait.
        static let waits = Options(rawValue: 1 << 0)
        /// The transfers are the keys of other shards.
        static let hasCopies = Options(rawValue: 1 << 1)
        static let isInScript = Options(rawValue: 1 << 2)
        static let usesRESP3 = Options(rawValue: 1 << 3)
        static let needsMemory = Options(rawValue: 1 << 4)
        /// The drafts must stay within their limit, because the attempt has several shards.
        static let isLimited = Options(rawValue: 1 << 5)
        /// The lookups have their values, and are for SORT. Otherwise the node reads them.
        static let sorts = Options(rawValue: 1 << 6)
        static let mayAskShards = Options(rawValue: 1 << 7)
        /// The node may run only the first commands, and sends a null for each reply but errors and the last one. It
        /// needs `ClusterFeature.batchedCalls`.
        static let isBatch = Options(rawValue: 1 << 8)
        /// On the wire, `wholeDatabases` follows.
        fileprivate static let namesDatabases = Options(rawValue: 1 << 9)
    }

    var subtransaction = Subtransaction()
    /// Keys to lock besides those of the subtransaction.
    var keys: [KeyName] = []
    /// The changes that a call has made to the copies of this shard's keys.
    var changes: [ShardCommand] = []
    var lookups: [PatternLookup] = []
    var options: Options = []
    var readers = Effects.Readers.all
    var copyByteLimit = 0
    /// The databases that `expectedSlots` locks in a call without commands; nil for all. It needs `ClusterFeature.placement`.
    var wholeDatabases: DatabaseMask?
}

/// A value that a pattern of SORT names.
struct PatternLookup: Sendable {
    let key: KeyName
    let field: [UInt8]?
    var value: [UInt8]?

    var name: PatternValues.Name { PatternValues.Name(key: key.bytes, field: field) }
}

/// The answer to a `TentativeCall`.
public struct CallResult: Sendable {
    /// The copies that were asked for.
    var copies = StepAnswer.Vote()
    /// The changes of the copies that came with the call.
    var writeSets: [CommitDecision.WriteSet] = []
    /// Those that were read, or those that SORT lacks.
    var lookups: [PatternLookup] = []
    /// Whether all calls of the attempt so far have left any on this node.
    var hasChanges = false
    var hasMessages = false
}

/// The outcome of an attempt's calls on one shard, in the form that a replica would get.
struct CallEffects: Sendable {
    struct Change {
        let command: ShardCommand
        /// The choice of `redis.set_repl`.
        let readers: Effects.Readers
    }

    var changes: [Change] = []
    var messages: [HeldMessage] = []
    /// Not encoded, because each node has its own idle times and frequencies.
    var accesses = DraftAccesses()
}

// MARK: - Encoding

extension TentativeStep: WireValue {
    init(from reader: inout WireReader) throws(MalformedMessage) {
        id = try reader.value()
        callCount = try reader.number()
        time = Int64(try reader.number(below: 1 << 62))
        timeoutMilliseconds = try reader.number()
        switch try reader.number() {
        case 0: action = .call(try reader.value())
        case 1: action = try .vote(reader.value(), homeSlot: reader.flag() ? reader.slot() : nil)
        case 2: action = try .decide(reader.optional(), participants: reader.list())
        case 3: action = .renew(busyText: try reader.optionalString()?.text)
        case 4: action = .run(try reader.value())
        case 5: action = .source(try reader.value())
        default: throw MalformedMessage()
        }
    }

    func write(to writer: inout WireWriter) {
        writer.value(id)
        writer.number(callCount)
        writer.time(time)
        writer.number(timeoutMilliseconds)
        switch action {
        case .call(let call): writer.variant(0, call)
        case .vote(let participant, let homeSlot):
            writer.variant(1, participant)
            writer.flag(homeSlot != nil)
            if let homeSlot { writer.number(homeSlot) }
        case .decide(let term, let participants):
            writer.number(2)
            writer.optional(term)
            writer.list(participants)
        case .renew(let busyText):
            writer.number(3)
            writer.optionalString(busyText.map { Array($0.utf8) })
        case .run(let call): writer.variant(4, call)
        case .source(let command): writer.variant(5, command)
        }
    }
}

extension TentativeCall: WireValue {
    init(from reader: inout WireReader) throws(MalformedMessage) {
        subtransaction = try reader.value()
        keys = try reader.list()
        changes = try reader.list()
        lookups = try reader.list()
        options = Options(rawValue: try reader.number())
        readers = Effects.Readers(rawValue: try reader.byte())
        copyByteLimit = try reader.number()
        if options.remove(.namesDatabases) != nil { wholeDatabases = DatabaseMask(rawValue: try reader.varint()) }
    }

    func write(to writer: inout WireWriter) {
        writer.value(subtransaction)
        writer.list(keys)
        writer.list(changes)
        writer.list(lookups)
        writer.number(options.union(wholeDatabases == nil ? [] : .namesDatabases).rawValue)
        writer.byte(readers.rawValue)
        writer.number(copyByteLimit)
        if let wholeDatabases { writer.varint(wholeDatabases.rawValue) }
    }
}

extension PatternLookup: WireValue {
    init(from reader: inout WireReader) throws(MalformedMessage) {
        key = try reader.value()
        field = try reader.optionalString()?.array
        value = try reader.optionalString()?.array
    }

    func write(to writer: inout WireWriter) {
        writer.value(key)
        writer.optionalString(field)
        writer.optionalString(value)
    }
}

extension CallResult: WireValue {
    init(from reader: inout WireReader) throws(MalformedMessage) {
        copies.transfers = try reader.list()
        copies.byteCount = try reader.number()
        writeSets = try reader.list()
        lookups = try reader.list()
        hasChanges = try reader.flag()
        hasMessages = try reader.flag()
    }

    func write(to writer: inout WireWriter) {
        writer.list(copies.transfers)
        writer.number(copies.byteCount)
        writer.list(writeSets)
        writer.list(lookups)
        writer.flag(hasChanges)
        writer.flag(hasMessages)
    }
}

extension CallEffects: WireValue {
    init(from reader: inout WireReader) throws(MalformedMessage) {
        for _ in 0..<(try reader.count()) {
            changes.append(try Change(command: reader.value(), readers: Effects.Readers(rawValue: reader.byte())))
        }
        for _ in 0..<(try reader.count()) {
            let publication = try Publication(channel: reader.string().array, message: reader.string().array)
            messages.append(HeldMessage(publication, try reader.choice()))
        }
    }

    func write(to writer: inout WireWriter) {
        writer.number(changes.count)
        for change in changes {
            writer.value(change.command)
            writer.byte(change.readers.rawValue)
        }
        writer.number(messages.count)
        for message in messages {
            writer.string(message.publication.channel)
            writer.string(message.publication.message)
            writer.number(message.kind.rawValue)
        }
    }
}
