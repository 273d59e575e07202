// The entries with which a node's replicas and files learn of its open transactions (docs/internals/transactions.md).

public import ApusEngine
public import ApusProtocol

public enum Record: Sendable {
    case intent(Intent)
    /// The intent was committed or aborted.
    case release(TransactionID)
    case decision(CommitDecision)
    /// All participants have committed.
    case forget(TransactionID)

    /// The name of the AUX field in an RDB file, and the first bytes of each record.
    public static let name = "apus-transaction"
    /// The last byte is the number of the format.
    private static let prefix = Array(name.utf8) + [1]

    /// Returns nil for bytes that are no record.
    public init?(_ bytes: Bytes) throws(MalformedMessage) {
        guard bytes.begins(with: Self.name), PlacementRule(record: bytes) == nil else { return nil }
        guard bytes.count > Self.prefix.count, bytes[Self.prefix.count - 1] == Self.prefix.last else {
            throw MalformedMessage()
        }
        self = try .decode(bytes[Self.prefix.count..<bytes.count])
    }

    public var encoded: [UInt8] { encode(after: Self.prefix) }
}

/// Names one attempt of a transaction.
public struct TransactionID: Hashable, Comparable, Sendable, CustomStringConvertible {
    /// A random number of the worker that drives it.
    package let origin: UInt64
    public let number: UInt64

    package init(origin: UInt64, number: UInt64) { (self.origin, self.number) = (origin, number) }

    public var description: String { "\(String(origin, radix: 16))-\(number)" }

    public static func < (left: Self, right: Self) -> Bool { (left.origin, left.number) < (right.origin, right.number) }
}

/// Names a participant. Its slot stays with its shard until it has committed.
public struct ParticipantID: Equatable, Sendable {
    public let part: Int
    public let slot: Int
}

/// A participant's promise to run its commands if the home decides so.
public struct Intent: Sendable {
    public let id: TransactionID
    public private(set) var participant: ParticipantID
    public let homeSlot: Int
    public private(set) var commands: [ShardCommand]
    /// All locked keys, also those that are only copied or watched.
    public private(set) var keys: [KeyName]
    public let coversShard: Bool
    /// When the keys were locked, in Unix milliseconds.
    public let time: Int64
    /// The client's version of RESP.
    public let version: UInt8
    /// Set for a script across shards, which has no commands left to run.
    fileprivate(set) var effects: CallEffects?

    public init(_ request: Step.Prepare, keys: [KeyName], time: Int64, version: UInt8) {
        id = request.id
        participant = request.participant
        homeSlot = request.homeSlot
        commands = request.subtransaction.commands
        self.keys = keys
        coversShard = request.subtransaction.expectedSlots != nil
        self.time = time
        self.version = version
    }

    init(of attempt: OpenAttempt, as participant: ParticipantID, homeSlot: Int, time: Int64) {
        id = attempt.id
        self.participant = participant
        self.homeSlot = homeSlot
        commands = []
        keys = attempt.keys
        coversShard = attempt.coversShard
        self.time = time
        version = 2
        effects = attempt.effects
    }

    /// Gives up all commands but the commands of `work`.
    mutating func shorten(to work: ShardWork, as participant: ParticipantID) {
        (commands, keys, self.participant) = (work.subtransaction.commands, work.keys, participant)
    }
}

/// A home's decision to commit.
public struct CommitDecision: Sendable {
    /// The changes that a participant must apply besides the commands of its intent.
    public struct WriteSet: Sendable {
        public let participant: ParticipantID
        /// In the order in which the home has made them.
        public var changes: [ShardCommand] = []

        public init(for participant: ParticipantID) { self.participant = participant }
    }

    public let id: TransactionID
    public let homeSlot: Int
    /// In Unix milliseconds.
    public let time: Int64
    public let writeSets: [WriteSet]

    public init(_ id: TransactionID, homeSlot: Int, time: Int64, writeSets: [WriteSet]) {
        self.id = id
        self.homeSlot = homeSlot
        self.time = time
        self.writeSets = writeSets
    }
}

// MARK: - Encoding

extension Record: WireValue {
    init(from reader: inout WireReader) throws(MalformedMessage) {
        switch try reader.number() {
        case 0: self = .intent(try reader.value())
        case 1: self = .release(try reader.value())
        case 2: self = .decision(try reader.value())
        case 3: self = .forget(try reader.value())
        case 4:
            var intent: Intent = try reader.value()
            intent.effects = try CallEffects(from: &reader)
            self = .intent(intent)
        default: throw MalformedMessage()
        }
    }

    func write(to writer: inout WireWriter) {
        switch self {
        case .intent(let intent):
            // Another tag makes an older version refuse the record, instead of dropping its effects.
            writer.variant(intent.effects == nil ? 0 : 4, intent)
            intent.effects?.write(to: &writer)
        case .release(let id): writer.variant(1, id)
        case .decision(let decision): writer.variant(2, decision)
        case .forget(let id): writer.variant(3, id)
        }
    }
}

extension TransactionID: WireValue {
    init(from reader: inout WireReader) throws(MalformedMessage) {
        origin = try reader.varint()
        number = try reader.varint()
    }

    func write(to writer: inout WireWriter) {
        writer.varint(origin)
        writer.varint(number)
    }
}

extension ParticipantID: WireValue {
    init(from reader: inout WireReader) throws(MalformedMessage) {
        part = try reader.number()
        slot = try reader.slot()
    }

    func write(to writer: inout WireWriter) {
        writer.number(part)
        writer.number(slot)
    }
}

extension Intent: WireValue {
    init(from reader: inout WireReader) throws(MalformedMessage) {
        id = try reader.value()
        participant = try reader.value()
        homeSlot = try reader.slot()
        commands = try reader.list()
        keys = try reader.list()
        coversShard = try reader.flag()
        time = try reader.time()
        version = try reader.flag() ? 3 : 2
    }

    func write(to writer: inout WireWriter) {
        writer.value(id)
        writer.value(participant)
        writer.number(homeSlot)
        writer.list(commands)
        writer.list(keys)
        writer.flag(coversShard)
        writer.time(time)
        writer.flag(version == 3)
    }
}

extension CommitDecision: WireValue {
    init(from reader: inout WireReader) throws(MalformedMessage) {
        id = try reader.value()
        homeSlot = try reader.slot()
        time = try reader.time()
        writeSets = try reader.list()
    }

    func write(to writer: inout WireWriter) {
        writer.value(id)
        writer.number(homeSlot)
        writer.time(time)
        writer.list(writeSets)
    }
}

extension CommitDecision.WriteSet: WireValue {
    init(from reader: inout WireReader) throws(MalformedMessage) {
        participant = try reader.value()
        changes = try reader.list()
    }

    func write(to writer: inout WireWriter) {
        writer.value(participant)
        writer.list(changes)
    }
}
