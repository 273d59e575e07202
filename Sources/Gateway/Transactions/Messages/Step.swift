// The requests of the protocol. They travel to a remote session as a request in RESP, whose first word no command can
// have.

internal import ApusCommands
public import ApusProtocol

public enum Step: Sendable {
    /// Asks a home for its `HomeTerm`.
    case greet
    case prepare(Prepare)
    case decide(Decide)
    case commit(Commit)
    /// Asks whether commits that were answered early are safe. This step needs `ClusterFeature.earlyCommits`.
    case confirm([EarlyCommit])
    /// Asks whether an attempt was decided. If not, it never will be.
    case resolve(TransactionID, homeSlot: Int)
    // A node may skip the next two, because `Recovery` repeats them.
    case abort(TransactionID, isAnswered: Bool)
    case forget(TransactionID, isAnswered: Bool)
    case tentative(TentativeStep)
    case run(RunStep)

    public struct Prepare: Sendable {
        public enum Mode: Int, Sendable {
            /// The keys stay free, and `commit` fails if one has changed.
            case optimistic
            /// The keys are locked in memory, for a limited time.
            case volatile
            /// The keys are locked until the home's decision is known.
            case durable
        }

        public let id: TransactionID
        public let mode: Mode
        public let participant: ParticipantID
        public let homeSlot: Int
        /// Whether the receiver is the home, which only holds its keys until `decide`.
        public let isHome: Bool
        /// Whether to wait for locked keys, instead of answering with a conflict.
        public let waits: Bool
        /// After so many milliseconds, the receiver stops counting on the entry node.
        public let timeoutMilliseconds: Int
        public let copyByteLimit: Int
        public let subtransaction: Subtransaction
    }

    public struct Decide: Sendable {
        /// The facts about the whole transaction that its scripts depend on.
        struct Options: OptionSet {
            let rawValue: Int

            /// A command of some shard is refused if memory is short.
            static let needsMemory = Options(rawValue: 1)
            /// A shard refuses writes, so the participants have prepared a read. The step fails if a script tries to write.
            static let forbidsWrites = Options(rawValue: 2)
        }

        public let id: TransactionID
        /// Nil if no participant has an intent, so that the home keeps no decision.
        public let term: HomeTerm?
        public let participants: [ParticipantID]
        public let waits: Bool
        /// The earliest expiry of the participants' watched keys.
        public let validUntil: Int64
        /// Whether the shard of a copy has no memory left.
        public let isOutOfMemory: Bool
        /// The limit for the exports of the subtransaction.
        public let copyByteLimit: Int
        public let subtransaction: Subtransaction
        var options: Options = []
    }

    public struct Commit: Sendable {
        public let id: TransactionID
        public let time: Int64
        public let writeSet: CommitDecision.WriteSet
        /// Whether the slot's owner has sent this step on to the target of a move.
        public let isAsking: Bool
        /// Whether a client waits for the replies. If not, the participant keeps them for a while.
        public let isForClient: Bool
        /// Whether the answer may be `committedEarly`. This flag needs `ClusterFeature.earlyCommits`.
        var mayAnswerEarly = false
    }

    public struct EarlyCommit: Sendable {
        let id: TransactionID
        let participant: ParticipantID
    }

    private static let name: StaticString = "\0step"
    /// The least `proto-max-bulk-len`.
    private static let pieceByteCount = 1 << 20

    /// Returns nil for a request that is no step.
    public init?(_ request: Arguments) throws(MalformedMessage) {
        guard request.count > 1, request[0].isWord(Self.name) else { return nil }
        guard request.count > 2 else {
            self = try .decode(request[1])
            return
        }
        var joined: [UInt8] = []
        for position in 1..<request.count { joined.append(request[position]) }
        self = try joined.withBytes(Self.decode)
    }

    public func write(to output: ReplyBuffer) {
        encode().withBytes { bytes in
            output.array(1 + (bytes.count + Self.pieceByteCount - 1) / Self.pieceByteCount)
            output.bulk(Self.name)
            for start in stride(from: 0, to: bytes.count, by: Self.pieceByteCount) {
                output.bulk(bytes[start..<min(bytes.count, start + Self.pieceByteCount)])
            }
        }
    }

    public var isAnswered: Bool {
        switch self {
        case .abort(_, let isAnswered), .forget(_, let isAnswered): isAnswered
        case .tentative(let step): if case .renew = step.action { false } else { true }
        default: true
        }
    }
}

/// The conditions under which a node is a home now.
public struct HomeTerm: Equatable, Sendable {
    let generation: UInt64
    /// A slot of the node. The participants ask its owner.
    public let homeSlot: Int
}

// MARK: - Encoding

extension Step: WireValue {
    init(from reader: inout WireReader) throws(MalformedMessage) {
        switch try reader.number() {
        case 0: self = .greet
        case 1: self = .prepare(try reader.value())
        case 2: self = .decide(try reader.value())
        case 3: self = .commit(try reader.value())
        case 4: self = try .resolve(reader.value(), homeSlot: reader.slot())
        case 5: self = try .abort(reader.value(), isAnswered: reader.flag())
        case 6: self = try .forget(reader.value(), isAnswered: reader.flag())
        case 7: self = .tentative(try reader.value())
        case 8: self = .run(try reader.value())
        case 9: self = .confirm(try reader.list())
        default: throw MalformedMessage()
        }
    }

    func write(to writer: inout WireWriter) {
        switch self {
        case .greet: writer.number(0)
        case .prepare(let request): writer.variant(1, request)
        case .decide(let request): writer.variant(2, request)
        case .commit(let request): writer.variant(3, request)
        case .resolve(let id, let homeSlot):
            writer.variant(4, id)
            writer.number(homeSlot)
        case .abort(let id, let isAnswered):
            writer.variant(5, id)
            writer.flag(isAnswered)
        case .forget(let id, let isAnswered):
            writer.variant(6, id)
            writer.flag(isAnswered)
        case .tentative(let step): writer.variant(7, step)
        case .run(let step): writer.variant(8, step)
        case .confirm(let commits):
            writer.number(9)
            writer.list(commits)
        }
    }
}

extension Step.Prepare: WireValue {
    init(from reader: inout WireReader) throws(MalformedMessage) {
        id = try reader.value()
        mode = try reader.choice()
        participant = try reader.value()
        homeSlot = try reader.slot()
        isHome = try reader.flag()
        waits = try reader.flag()
        timeoutMilliseconds = try reader.number()
        copyByteLimit = try reader.number()
        subtransaction = try reader.value()
    }

    func write(to writer: inout WireWriter) {
        writer.value(id)
        writer.number(mode.rawValue)
        writer.value(participant)
        writer.number(homeSlot)
        writer.flag(isHome)
        writer.flag(waits)
        writer.number(timeoutMilliseconds)
        writer.number(copyByteLimit)
        writer.value(subtransaction)
    }
}

extension Step.Decide: WireValue {
    init(from reader: inout WireReader) throws(MalformedMessage) {
        id = try reader.value()
        term = try reader.optional()
        participants = try reader.list()
        waits = try reader.flag()
        validUntil = try reader.time()
        isOutOfMemory = try reader.flag()
        copyByteLimit = try reader.number()
        subtransaction = try reader.value()
        if !reader.isAtEnd { options = Options(rawValue: try reader.number()) }
    }

    func write(to writer: inout WireWriter) {
        writer.value(id)
        writer.optional(term)
        writer.list(participants)
        writer.flag(waits)
        writer.time(validUntil)
        writer.flag(isOutOfMemory)
        writer.number(copyByteLimit)
        writer.value(subtransaction)
        if !options.isEmpty { writer.number(options.rawValue) }
    }
}

extension Step.Commit: WireValue {
    init(from reader: inout WireReader) throws(MalformedMessage) {
        id = try reader.value()
        time = try reader.time()
        writeSet = try reader.value()
        isAsking = try reader.flag()
        isForClient = try reader.flag()
        if !reader.isAtEnd { mayAnswerEarly = try reader.flag() }
    }

    func write(to writer: inout WireWriter) {
        writer.value(id)
        writer.time(time)
        writer.value(writeSet)
        writer.flag(isAsking)
        writer.flag(isForClient)
        if mayAnswerEarly { writer.flag(true) }
    }
}

extension Step.EarlyCommit: WireValue {
    init(from reader: inout WireReader) throws(MalformedMessage) {
        id = try reader.value()
        participant = try reader.value()
    }

    func write(to writer: inout WireWriter) {
        writer.value(id)
        writer.value(participant)
    }
}

extension HomeTerm: WireValue {
    init(from reader: inout WireReader) throws(MalformedMessage) {
        generation = try reader.varint()
        homeSlot = try reader.slot()
    }

    func write(to writer: inout WireWriter) {
        writer.varint(generation)
        writer.number(homeSlot)
    }
}
