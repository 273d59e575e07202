// The entries with which a node's replicas and files learn of its open transactions (docs/internals/transactions.md).

public import ApusProtocol

public enum Record: Sendable {
    case intent(Intent)
    /// The intent was finished or aborted.
    case release(TransactionID)
    case decision(Decision)
    /// All participants have finished.
    case forget(TransactionID)

    /// The name of the AUX field in an RDB file, and the first bytes of each record.
    public static let name = "apus-transaction"
    /// The last byte is the number of the format.
    private static let prefix = Array(name.utf8) + [1]

    /// Returns nil for bytes that are no record.
    public init?(_ bytes: Bytes) throws(MalformedMessage) {
        guard bytes.begins(with: Self.name) else { return nil }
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
    let origin: UInt64
    public let number: UInt64

    public var description: String { "\(String(origin, radix: 16))-\(number)" }

    public static func < (left: Self, right: Self) -> Bool { (left.origin, left.number) < (right.origin, right.number) }
}

/// Names a participant. Its slot stays with its shard until it has finished.
public struct Seat: Equatable, Sendable {
    public let part: Int
    public let slot: Int
}

/// A participant's promise to run its commands if the home decides so.
public struct Intent: Sendable {
    public let id: TransactionID
    public let seat: Seat
    public let homeSlot: Int
    public let commands: [ShardCommand]
    /// All reserved keys, also those that are only lent or watched.
    public let keys: [KeyName]
    public let coversShard: Bool
    /// When the keys were reserved, in Unix milliseconds.
    public let time: Int64
    /// The client's version of RESP.
    public let version: UInt8

    public init(_ request: Step.Reserve, keys: [KeyName], time: Int64, version: UInt8) {
        (id, seat, homeSlot, commands) = (request.id, request.seat, request.homeSlot, request.share.commands)
        (self.keys, coversShard, self.time, self.version) = (keys, request.share.expectedSlots != nil, time, version)
    }
}

/// A home's decision to commit.
public struct Decision: Sendable {
    /// The changes that a participant must apply besides the commands of its intent.
    public struct Order: Sendable {
        public let seat: Seat
        /// In the order in which the home has made them.
        public var changes: [ShardCommand] = []

        public init(for seat: Seat) { self.seat = seat }
    }

    public let id: TransactionID
    public let homeSlot: Int
    /// In Unix milliseconds.
    public let time: Int64
    public let orders: [Order]

    public init(_ id: TransactionID, homeSlot: Int, time: Int64, orders: [Order]) {
        (self.id, self.homeSlot, self.time, self.orders) = (id, homeSlot, time, orders)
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
        default: throw MalformedMessage()
        }
    }

    func write(to writer: inout WireWriter) {
        switch self {
        case .intent(let intent): writer.variant(0, intent)
        case .release(let id): writer.variant(1, id)
        case .decision(let decision): writer.variant(2, decision)
        case .forget(let id): writer.variant(3, id)
        }
    }
}

extension TransactionID: WireValue {
    init(from reader: inout WireReader) throws(MalformedMessage) {
        (origin, number) = try (reader.word(), reader.word())
    }

    func write(to writer: inout WireWriter) {
        writer.word(origin)
        writer.word(number)
    }
}

extension Seat: WireValue {
    init(from reader: inout WireReader) throws(MalformedMessage) { (part, slot) = try (reader.number(), reader.slot()) }

    func write(to writer: inout WireWriter) {
        writer.number(part)
        writer.number(slot)
    }
}

extension Intent: WireValue {
    init(from reader: inout WireReader) throws(MalformedMessage) {
        (id, seat, homeSlot) = try (reader.value(), reader.value(), reader.slot())
        (commands, keys, coversShard, time) = try (reader.list(), reader.list(), reader.flag(), reader.time())
        version = try reader.flag() ? 3 : 2
    }

    func write(to writer: inout WireWriter) {
        writer.value(id)
        writer.value(seat)
        writer.number(homeSlot)
        writer.list(commands)
        writer.list(keys)
        writer.flag(coversShard)
        writer.time(time)
        writer.flag(version == 3)
    }
}

extension Decision: WireValue {
    init(from reader: inout WireReader) throws(MalformedMessage) {
        (id, homeSlot, time, orders) = try (reader.value(), reader.slot(), reader.time(), reader.list())
    }

    func write(to writer: inout WireWriter) {
        writer.value(id)
        writer.number(homeSlot)
        writer.time(time)
        writer.list(orders)
    }
}

extension Decision.Order: WireValue {
    init(from reader: inout WireReader) throws(MalformedMessage) {
        (seat, changes) = try (reader.value(), reader.list())
    }

    func write(to writer: inout WireWriter) {
        writer.value(seat)
        writer.list(changes)
    }
}
