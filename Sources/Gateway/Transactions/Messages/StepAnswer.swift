// The answer to a step. In RESP, it is an array of two: the replies of the commands that have run, and the answer.

public import ApusCluster
public import ApusEngine
public import ApusProtocol

public enum StepAnswer: Sendable {
    /// Also the answer to `decide` in another term.
    case term(HomeTerm)
    case vote(Vote)
    case decided(CommitDecision)
    /// The commands of `commit` have run, or `abort` or `forget` was taken.
    case done
    /// The commands of `commit` have run, but a failover may take them back and run them again.
    case committedEarly
    /// The node has no such intent or decision.
    case unknown
    /// Another transaction has locked a key, or an observed key has changed.
    case conflict
    case brokenWatch
    /// The values to copy exceed the limit.
    case tooLarge
    /// These keys, or the intent if there are none, must be sought at the target of a MIGRATING slot.
    case departed([KeyName], to: NodeID)
    /// The step may succeed after a failover or a move. An error is also that of a stand-alone server.
    case later(String, isError: Bool)
    /// The error for the client.
    case refused(String)
    // Only a `TentativeStep` gets the next three.
    case ran(CallResult)
    case outOfMemory
    /// This answer needs `ClusterFeature.databaseLimits`.
    case fullDatabase(Int, limit: Int)
    /// The vote on a run; nil if the shard has taken all its commands.
    case prepared(upTo: RunCut?)

    public struct Vote: Sendable {
        public var transfers: [KeyTransfer] = []
        /// The memory of the copied values.
        public var byteCount = 0
        /// The earliest expiry of the watched keys.
        public var validUntil = Int64.max
        public var isOutOfMemory = false

        public init() {}
    }

    /// Reads a complete reply. Returns the answer, and the array of the commands' replies.
    public static func read(_ reply: Bytes) throws(MalformedMessage) -> (answer: StepAnswer, replies: [UInt8]) {
        let elements = reply.elements
        guard elements.count == 2 else { throw MalformedMessage() }
        return (try decode(elements[1].string), elements[0].headNumber > 0 ? elements[0].array : [])
    }

    /// Writes the second element.
    public func write(to output: ReplyBuffer) { encode().withBytes(output.bulk) }
}

// MARK: - Encoding

extension StepAnswer: WireValue {
    init(from reader: inout WireReader) throws(MalformedMessage) {
        switch try reader.number() {
        case 0: self = .term(try reader.value())
        case 1: self = .vote(try reader.value())
        case 2: self = .decided(try reader.value())
        case 3: self = .done
        case 4: self = .unknown
        case 5: self = .conflict
        case 6: self = .brokenWatch
        case 7: self = .tooLarge
        case 8:
            let target: NodeID = try reader.value()
            self = .departed(try reader.list(), to: target)
        case 9: self = try .later(reader.string().text, isError: reader.flag())
        case 10: self = .refused(try reader.string().text)
        case 11: self = .ran(try reader.value())
        case 12: self = .outOfMemory
        case 13: self = .prepared(upTo: try reader.optional())
        case 14: self = .committedEarly
        case 15: self = try .fullDatabase(reader.number(), limit: reader.number())
        default: throw MalformedMessage()
        }
    }

    func write(to writer: inout WireWriter) {
        switch self {
        case .term(let term): writer.variant(0, term)
        case .vote(let vote): writer.variant(1, vote)
        case .decided(let decision): writer.variant(2, decision)
        case .done: writer.number(3)
        case .unknown: writer.number(4)
        case .conflict: writer.number(5)
        case .brokenWatch: writer.number(6)
        case .tooLarge: writer.number(7)
        case .departed(let keys, let target):
            writer.variant(8, target)
            writer.list(keys)
        case .later(let reason, let isError):
            writer.number(9)
            writer.text(reason)
            writer.flag(isError)
        case .refused(let error):
            writer.number(10)
            writer.text(error)
        case .ran(let result): writer.variant(11, result)
        case .outOfMemory: writer.number(12)
        case .committedEarly: writer.number(14)
        case .fullDatabase(let database, let limit):
            writer.number(15)
            writer.number(database)
            writer.number(limit)
        case .prepared(let cut):
            writer.number(13)
            writer.optional(cut)
        }
    }
}

extension StepAnswer.Vote: WireValue {
    init(from reader: inout WireReader) throws(MalformedMessage) {
        transfers = try reader.list()
        byteCount = try reader.number()
        validUntil = try reader.time()
        isOutOfMemory = try reader.flag()
    }

    func write(to writer: inout WireWriter) {
        writer.list(transfers)
        writer.number(byteCount)
        writer.time(validUntil)
        writer.flag(isOutOfMemory)
    }
}
