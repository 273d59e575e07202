// A channel or a pattern, and the clients that are subscribed to it.

internal import ApusCluster

/// The three kinds of subscriptions.
public enum ChannelKind: UInt8, CaseIterable, Sendable {
    /// SUBSCRIBE.
    case plain
    /// PSUBSCRIBE: all channels whose name matches the pattern.
    case pattern
    /// SSUBSCRIBE. In a cluster, the channel belongs to a slot.
    case sharded
}

/// The name of a channel or a pattern.
package struct Topic: Hashable, Sendable {
    package let kind: ChannelKind
    package let name: [UInt8]

    package init(_ kind: ChannelKind, _ name: [UInt8]) { (self.kind, self.name) = (kind, name) }
}

/// A channel or a pattern with at least one subscriber on this node.
final class Channel: Sendable {
    let name: HashableBytes
    let kind: ChannelKind
    /// The subscribers on each worker.
    let lists: [SubscriberList]

    init(_ name: HashableBytes, _ kind: ChannelKind, workerCount: Int) {
        (self.name, self.kind) = (name, kind)
        lists = (0..<workerCount).map { SubscriberList(worker: $0) }
    }

    /// The number of subscribers. The registry must be locked.
    var count: Int { lists.reduce(0) { $0 + $1.count } }

    var filterPrefix: [UInt8] { ChannelFilter.prefix(of: name.bytes, isPattern: kind == .pattern) }
}

/// The clients of one worker that are subscribed to one channel.
public final class SubscriberList: @unchecked Sendable {
    let worker: Int
    /// The number of subscriptions, which publishers on any thread read. Guarded by the registry's lock.
    var count = 0
    /// Thread: the worker's.
    private(set) var subscriptions: [Subscription] = []

    init(worker: Int) { self.worker = worker }

    func add(_ subscription: Subscription) {
        subscription.position = subscriptions.count
        subscriptions.append(subscription)
    }

    /// Removes a subscription in constant time. The last one takes its place.
    func remove(_ subscription: Subscription) {
        let last = subscriptions.removeLast()
        guard last !== subscription else { return }
        subscriptions[subscription.position] = last
        last.position = subscription.position
    }
}

/// The subscription of one client to one channel.
///
/// Thread: the client's worker.
final class Subscription {
    let channel: Channel
    let session: Session
    /// The number of the last message that was published before the subscription. The client gets only messages with
    /// higher numbers, even if earlier ones are still in its worker's mailbox.
    let start: Int
    /// The number of clients that it stands for.
    var weight = 1
    /// `Broker.changeCount` after it was made.
    var serial = 0
    /// Whether it counts in the node's `BusInterest`.
    var needsBus = false
    /// The position in the list of the worker.
    fileprivate(set) var position = 0

    init(_ session: Session, to channel: Channel, after start: Int) {
        (self.session, self.channel, self.start) = (session, channel, start)
    }

    var list: SubscriberList { channel.lists[session.worker] }
}

/// The subscriptions of one client.
///
/// Thread: the client's worker.
final class Subscriptions {
    private(set) var channels = SubscriptionTable()
    private(set) var patterns = SubscriptionTable()
    private(set) var shardChannels = SubscriptionTable()

    subscript(kind: ChannelKind) -> SubscriptionTable {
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

    var count: Int { channels.count + patterns.count + shardChannels.count }
    var byteCount: Int { channels.byteCount + patterns.byteCount + shardChannels.byteCount }

    /// The number that a reply about this kind of subscription contains: plain channels and patterns are counted
    /// together.
    func shownCount(_ kind: ChannelKind) -> Int {
        kind == .sharded ? shardChannels.count : channels.count + patterns.count
    }
}

/// Subscriptions of one kind.
struct SubscriptionTable {
    private var byName: [HashableBytes: Subscription] = [:]
    /// An estimate of the memory in use, in bytes.
    private(set) var byteCount = 0

    /// The estimated memory of a subscription besides its name.
    private static let ownByteCount = 160

    var count: Int { byName.count }
    var all: [Subscription] { Array(byName.values) }
    var names: [[UInt8]] { byName.keys.map(\.bytes) }

    subscript(name: HashableBytes) -> Subscription? { byName[name] }

    mutating func insert(_ subscription: Subscription) {
        byName[subscription.channel.name] = subscription
        byteCount += subscription.channel.name.bytes.count + Self.ownByteCount
    }

    mutating func remove(_ name: HashableBytes) -> Subscription? {
        guard let subscription = byName.removeValue(forKey: name) else { return nil }
        byteCount -= name.bytes.count + Self.ownByteCount
        return subscription
    }
}
