// The channels and patterns of the node. A publisher finds the workers with subscribers here, and each worker delivers
// the message to its own clients.

internal import ApusProtocol
internal import Synchronization

/// Thread: any. A publisher holds the lock while it finds the channel and matches the patterns.
public final class ChannelRegistry: Sendable {
    private struct State {
        var channels: [HashableBytes: Channel] = [:]
        var shardChannels: [HashableBytes: Channel] = [:]
        var patterns: [HashableBytes: Channel] = [:]
        var patternIndex = PatternIndex()
        /// The number of the last published message.
        var lastNumber = 0

        subscript(kind: ChannelKind) -> [HashableBytes: Channel] {
            get {
                switch kind {
                case .plain: channels
                case .pattern: patterns
                case .sharded: shardChannels
                }
            }
            _modify {
                switch kind {
                case .plain: yield &channels
                case .pattern: yield &patterns
                case .sharded: yield &shardChannels
                }
            }
        }
    }

    /// A message for the subscribers of one channel or pattern on one worker.
    public struct Delivery: Sendable {
        let list: SubscriberList
        let content: Content
        let number: Int
        /// An estimate of the work: one unit for each subscriber, and one more for each 128 bytes that it gets.
        let cost: Int
        /// The size of the message and its channel.
        let byteCount: Int
        /// Whether the message has begun on another node. The clients of the gateway get it from there.
        let isCopy: Bool
    }

    enum Content: Sendable {
        case encoded(PushedFrame)
        /// The subscriber's worker encodes the message. Until then, all patterns share its bytes.
        case parts(message: [UInt8], channel: [UInt8], receiver: Channel)

        func frame() -> PushedFrame {
            switch self {
            case .encoded(let frame): return frame
            case .parts(let message, let channel, let receiver):
                return message.withBytes { message in
                    channel.withBytes { ChannelRegistry.frame(message, of: $0, for: receiver) }
                }
            }
        }
    }

    /// A publisher encodes a message for at most this many channels and patterns, because each needs its own copy.
    private static let encodingLimit = 8

    private let state = Mutex(State())
    /// The number of channels and patterns. While it is 0, a publisher needs no lock.
    private let channelCount = Atomic<Int>(0)
    /// The cost of the deliveries that were posted and have not arrived.
    private let backlog = Atomic<Int>(0)
    private let deliveries = Atomic<Int>(0)
    private let workerCount: Int

    init(workerCount: Int) { self.workerCount = workerCount }

    /// Whether nobody is subscribed to anything.
    var isEmpty: Bool { channelCount.load(ordering: .acquiring) == 0 }

    /// Whether publishers must wait. The limit is a few milliseconds of work.
    var isCongested: Bool { backlog.load(ordering: .relaxed) > 1 << 17 }

    /// The number of deliveries that have arrived. It shows whether the workers make progress.
    public var deliveryCount: Int { deliveries.load(ordering: .relaxed) }

    func didReceive(_ delivery: Delivery) {
        backlog.subtract(delivery.cost, ordering: .relaxed)
        deliveries.add(1, ordering: .relaxed)
    }

    // MARK: Subscribing

    /// Registers a subscription. The caller adds it to the list of the session's worker.
    func subscribe(_ session: Session, to name: HashableBytes, _ kind: ChannelKind) -> Subscription {
        let (worker, workerCount) = (session.worker, workerCount)
        let (channel, start) = state.withLock { state in
            var channel = state[kind][name]
            if channel == nil {
                let new = Channel(name, kind, workerCount: workerCount)
                state[kind][name] = new
                if kind == .pattern { state.patternIndex.insert(new) }
                channelCount.add(1, ordering: .releasing)
                channel = new
            }
            guard let channel else { preconditionFailure("the channel was just created") }
            channel.lists[worker].count += 1
            return (channel, state.lastNumber)
        }
        return Subscription(session, to: channel, after: start)
    }

    func unsubscribe(_ subscription: Subscription) {
        let (channel, list, weight) = (subscription.channel, subscription.list, subscription.weight)
        state.withLock { state in
            list.count -= weight
            guard channel.count == 0 else { return }
            state[channel.kind][channel.name] = nil
            if channel.kind == .pattern { state.patternIndex.remove(channel) }
            channelCount.subtract(1, ordering: .releasing)
        }
    }

    func setWeight(of subscription: Subscription, to weight: Int) {
        let (list, change) = (subscription.list, weight - exchange(&subscription.weight, with: weight))
        state.withLock { _ in list.count += change }
    }

    func list(of name: HashableBytes, _ kind: ChannelKind, worker: Int) -> SubscriberList? {
        state.withLock { $0[kind][name]?.lists[worker] }
    }

    /// Returns the worker's list of subscribers for each shard channel.
    func shardLists(of worker: Int) -> [SubscriberList] {
        state.withLock { $0.shardChannels.values.map { $0.lists[worker] } }
    }

    // MARK: Publishing

    /// Calls `post` for the channel and for each matching pattern, once for each worker that has subscribers.
    ///
    /// - Returns: the number of receivers. A client counts once for each matching subscription.
    func publish(
        _ message: Bytes,
        to channel: Bytes,
        sharded: Bool,
        isCopy: Bool = false,
        _ post: (Delivery, _ worker: Int) -> Void
    ) -> Int {
        guard !isEmpty else { return 0 }
        let (found, number) = state.withLock { state in
            let found = Self.matches(of: channel, sharded: sharded, in: &state)
            state.lastNumber += 1
            var receivers: [(channel: Channel, counts: [Int])] = []
            for channel in found { receivers.append((channel, channel.lists.map(\.count))) }
            return (receivers, state.lastNumber)
        }
        var receiverCount = 0
        let shared: (message: [UInt8], channel: [UInt8])? =
            found.count > Self.encodingLimit ? (message.array, channel.array) : nil
        for (found, counts) in found {
            let content: Content =
                if let shared {
                    .parts(message: shared.message, channel: shared.channel, receiver: found)
                } else {
                    .encoded(Self.frame(message, of: channel, for: found))
                }
            for (list, count) in zip(found.lists, counts) where count > 0 {
                receiverCount += count
                let byteCount = message.count + channel.count
                let cost = count * (1 + byteCount / 128)
                backlog.add(cost, ordering: .relaxed)
                post(
                    Delivery(
                        list: list,
                        content: content,
                        number: number,
                        cost: cost,
                        byteCount: byteCount,
                        isCopy: isCopy
                    ),
                    list.worker
                )
            }
        }
        return receiverCount
    }

    /// Returns the result that `publish` would have.
    func receiverCount(of channel: Bytes, sharded: Bool) -> Int {
        state.withLock {
            Self.matches(of: channel, sharded: sharded, in: &$0).flatMap(\.lists).reduce(0) { $0 + $1.count }
        }
    }

    private static func matches(of channel: Bytes, sharded: Bool, in state: inout State) -> [Channel] {
        var found: [Channel] = []
        let name = HashableBytes(channel)
        if let channel = sharded ? state.shardChannels[name] : state.channels[name] { found.append(channel) }
        if !sharded { state.patternIndex.forEachMatch(channel) { found.append($0) } }
        return found
    }

    private static func frame(_ message: Bytes, of channel: Bytes, for receiver: Channel) -> PushedFrame {
        func frame(_ type: StaticString, _ more: Bytes...) -> PushedFrame {
            unsafe PushedFrame([Bytes(base: type.utf8Start, count: type.utf8CodeUnitCount)] + more)
        }
        return switch receiver.kind {
        case .plain: frame("message", channel, message)
        case .sharded: frame("smessage", channel, message)
        case .pattern: receiver.name.bytes.withBytes { frame("pmessage", $0, channel, message) }
        }
    }

    // MARK: Counts

    public struct Counts: Sendable {
        public let channels: Int
        public let patterns: Int
        public let shardChannels: Int
    }

    public var counts: Counts {
        state.withLock {
            Counts(channels: $0.channels.count, patterns: $0.patterns.count, shardChannels: $0.shardChannels.count)
        }
    }

    /// The names of all channels of a kind.
    func names(_ kind: ChannelKind) -> [[UInt8]] { state.withLock { $0[kind].keys.map(\.bytes) } }

    func subscriberCount(of name: Bytes, _ kind: ChannelKind) -> Int {
        let name = HashableBytes(name)
        return state.withLock { $0[kind][name]?.count ?? 0 }
    }
}
