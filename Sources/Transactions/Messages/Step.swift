// The requests of the protocol. They travel to a remote session as a request in RESP, whose first word no command can
// have.

internal import ApusCommands
public import ApusProtocol

public enum Step: Sendable {
    /// Asks a home for its `Term`.
    case greet
    case reserve(Reserve)
    case decide(Decide)
    case finish(Finish)
    /// Asks whether an attempt was decided. If not, it never will be.
    case resolve(TransactionID, homeSlot: Int)
    // A node may skip the last two, because `Recovery` repeats them.
    case abort(TransactionID, isAnswered: Bool)
    case forget(TransactionID, isAnswered: Bool)

    public struct Reserve: Sendable {
        public enum Mode: Int, Sendable {
            /// The keys stay free, and `finish` fails if one has changed.
            case observe
            /// The keys are reserved in memory, for a limited time.
            case hold
            /// The keys are reserved until the home's decision is known.
            case promise
        }

        public let id: TransactionID
        public let mode: Mode
        public let seat: Seat
        public let homeSlot: Int
        /// Whether the receiver is the home, which only holds its keys until `decide`.
        public let isHome: Bool
        /// Whether to wait for reserved keys, instead of answering with a conflict.
        public let waits: Bool
        /// After so many milliseconds, the receiver stops counting on the entry node.
        public let patience: Int
        public let copyByteLimit: Int
        public let share: Share
    }

    public struct Decide: Sendable {
        public let id: TransactionID
        /// Nil if no participant has an intent, so that the home keeps no decision.
        public let term: Term?
        public let seats: [Seat]
        public let waits: Bool
        /// The earliest expiry of the participants' watched keys.
        public let validUntil: Int64
        /// Whether the shard of a copy has no memory left.
        public let isOutOfMemory: Bool
        /// The limit for the exports of the share.
        public let copyByteLimit: Int
        public let share: Share
    }

    public struct Finish: Sendable {
        public let id: TransactionID
        public let time: Int64
        public let order: Decision.Order
        /// Whether the slot's owner has sent this step on to the target of a move.
        public let isAsking: Bool
        /// Whether a client waits for the replies. If not, the participant keeps them for a while.
        public let isForClient: Bool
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
        default: true
        }
    }
}

/// The conditions under which a node is a home now.
public struct Term: Equatable, Sendable {
    let generation: UInt64
    /// A slot of the node. The participants ask its owner.
    public let homeSlot: Int
}

// MARK: - Encoding

extension Step: WireValue {
    init(from reader: inout WireReader) throws(MalformedMessage) {
        switch try reader.number() {
        case 0: self = .greet
        case 1: self = .reserve(try reader.value())
        case 2: self = .decide(try reader.value())
        case 3: self = .finish(try reader.value())
        case 4: self = try .resolve(reader.value(), homeSlot: reader.slot())
        case 5: self = try .abort(reader.value(), isAnswered: reader.flag())
        case 6: self = try .forget(reader.value(), isAnswered: reader.flag())
        default: throw MalformedMessage()
        }
    }

    func write(to writer: inout WireWriter) {
        switch self {
        case .greet: writer.number(0)
        case .reserve(let request): writer.variant(1, request)
        case .decide(let request): writer.variant(2, request)
        case .finish(let request): writer.variant(3, request)
        case .resolve(let id, let homeSlot):
            writer.variant(4, id)
            writer.number(homeSlot)
        case .abort(let id, let isAnswered):
            writer.variant(5, id)
            writer.flag(isAnswered)
        case .forget(let id, let isAnswered):
            writer.variant(6, id)
            writer.flag(isAnswered)
        }
    }
}

extension Step.Reserve: WireValue {
    init(from reader: inout WireReader) throws(MalformedMessage) {
        (id, mode, seat, homeSlot) = try (reader.value(), reader.choice(), reader.value(), reader.slot())
        (isHome, waits, patience) = try (reader.flag(), reader.flag(), reader.number())
        (copyByteLimit, share) = try (reader.number(), reader.value())
    }

    func write(to writer: inout WireWriter) {
        writer.value(id)
        writer.number(mode.rawValue)
        writer.value(seat)
        writer.number(homeSlot)
        writer.flag(isHome)
        writer.flag(waits)
        writer.number(patience)
        writer.number(copyByteLimit)
        writer.value(share)
    }
}

extension Step.Decide: WireValue {
    init(from reader: inout WireReader) throws(MalformedMessage) {
        (id, term, seats, waits) = try (reader.value(), reader.optional(), reader.list(), reader.flag())
        (validUntil, isOutOfMemory) = try (reader.time(), reader.flag())
        (copyByteLimit, share) = try (reader.number(), reader.value())
    }

    func write(to writer: inout WireWriter) {
        writer.value(id)
        writer.optional(term)
        writer.list(seats)
        writer.flag(waits)
        writer.time(validUntil)
        writer.flag(isOutOfMemory)
        writer.number(copyByteLimit)
        writer.value(share)
    }
}

extension Step.Finish: WireValue {
    init(from reader: inout WireReader) throws(MalformedMessage) {
        (id, time, order) = try (reader.value(), reader.time(), reader.value())
        (isAsking, isForClient) = try (reader.flag(), reader.flag())
    }

    func write(to writer: inout WireWriter) {
        writer.value(id)
        writer.time(time)
        writer.value(order)
        writer.flag(isAsking)
        writer.flag(isForClient)
    }
}

extension Term: WireValue {
    init(from reader: inout WireReader) throws(MalformedMessage) {
        (generation, homeSlot) = try (reader.word(), reader.slot())
    }

    func write(to writer: inout WireWriter) {
        writer.word(generation)
        writer.number(homeSlot)
    }
}
