// The payloads of the frames about subscriptions and tracking.

internal import ApusCommands
internal import ApusEngine
internal import ApusProtocol

/// The present numbers of an entry node's subscribers, for the topics whose number has changed.
struct SubscriptionChange: Equatable {
    /// The owner pushes this number ahead of the first message that it sends under the change.
    let serial: Int
    var counts: [Topic: Int] = [:]

    var encoded: [UInt8] {
        var writer = WireWriter()
        writer.number(serial)
        for (topic, count) in counts {
            writer.byte(topic.kind.rawValue)
            writer.string(topic.name)
            writer.number(count)
        }
        return writer.bytes
    }
}

extension SubscriptionChange {
    init(_ payload: Bytes) throws(MalformedMessage) {
        var reader = WireReader(payload)
        serial = try reader.number()
        while !reader.isAtEnd {
            guard let kind = ChannelKind(rawValue: try reader.byte()) else { throw MalformedMessage() }
            let topic = Topic(kind, try reader.string().array)
            counts[topic] = try reader.number(below: 1 << 31)
        }
    }
}

/// How a remote session tracks keys for its client.
enum RemoteTracking: Equatable {
    case off
    /// It reports the changes of the keys that it has read while it `remembers`.
    case reads(remembers: Bool, skipsOwnChanges: Bool)
    case prefixes([[UInt8]], skipsOwnChanges: Bool)
    /// It passes the invalidations of the entry node on to a client of its own node.
    case redirects(to: Int64)

    init(_ tracking: Tracking) {
        let skips = tracking.options.contains(.noLoop)
        self =
            tracking.options.contains(.broadcast)
            ? .prefixes(tracking.prefixes, skipsOwnChanges: skips)
            : .reads(remembers: tracking.remembersKeys, skipsOwnChanges: skips)
    }

    init(_ payload: Bytes) throws(MalformedMessage) {
        var reader = WireReader(payload)
        switch try reader.byte() {
        case 0: self = .off
        case 1: self = .reads(remembers: try reader.flag(), skipsOwnChanges: try reader.flag())
        case 2:
            let skips = try reader.flag()
            self = .prefixes(try reader.remainingStrings(), skipsOwnChanges: skips)
        case 3: self = .redirects(to: Int64(try reader.number(below: .max)))
        default: throw MalformedMessage()
        }
    }

    /// Whether it must be in force without a read that follows it on the same stream.
    var needsConfirmation: Bool {
        switch self {
        case .off, .reads: false
        case .prefixes, .redirects: true
        }
    }

    var encoded: [UInt8] {
        var writer = WireWriter()
        switch self {
        case .off: writer.byte(0)
        case .reads(let remembers, let skips):
            writer.byte(1)
            writer.flag(remembers)
            writer.flag(skips)
        case .prefixes(let prefixes, let skips):
            writer.byte(2)
            writer.flag(skips)
            for prefix in prefixes { writer.string(prefix) }
        case .redirects(let id):
            writer.byte(3)
            writer.number(Int(id))
        }
        return writer.bytes
    }
}

struct InvalidatedKeys: Equatable {
    static let all = InvalidatedKeys(keys: nil)
    /// A larger message says instead that all keys have changed.
    private static let byteLimit = 1 << 30

    /// Nil stands for all keys.
    let keys: [[UInt8]]?

    /// An estimate of the bytes that a stored name takes.
    static func memory(of key: [UInt8]) -> Int { key.count + 64 }

    var encoded: [UInt8] {
        guard let keys, keys.reduce(0, { $0 + $1.count }) <= Self.byteLimit else { return [] }
        var writer = WireWriter()
        for key in keys { writer.string(key) }
        return writer.bytes
    }
}

extension InvalidatedKeys {
    /// Invalid bytes stand for all keys, which is always safe.
    init(_ payload: Bytes) {
        var reader = WireReader(payload)
        keys = payload.isEmpty ? nil : try? reader.remainingStrings()
    }
}

extension WireReader {
    fileprivate mutating func remainingStrings() throws(MalformedMessage) -> [[UInt8]] {
        var strings: [[UInt8]] = []
        while !isAtEnd { strings.append(try string().array) }
        return strings
    }
}

extension ChannelKind {
    /// Returns the kind of a published message, given its words.
    init?(ofMessage words: [Bytes]) {
        guard words.count >= 3 else { return nil }
        switch words[0] {
        case let type where type.isWord("message"): self = .plain
        case let type where type.isWord("pmessage"): self = .pattern
        case let type where type.isWord("smessage"): self = .sharded
        default: return nil
        }
    }
}
