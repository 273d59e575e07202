// Keeps a flood of published messages from filling the memory, and from delaying heartbeats.
//
// Publishers wait for a slow link that carries their messages, and the bus waits for workers that are slow. Neither waits long for a side
// that takes nothing: a link is then closed at its limit, and messages for a worker are dropped at theirs.

internal import ApusCluster

/// Times are monotonic milliseconds.
struct BusFlow {
    /// The bound of a link's unsent bytes if `cluster-link-sendbuf-limit` is 0. A single packet may be larger.
    static let defaultSendLimit = 256 << 20
    /// A link is read so many times before the other links and the timer get their turn.
    static let readsPerTurn = 4

    private static let laggingByteCount = 1 << 20
    /// Beyond this, all publishers wait, because a script shows its channel only by publishing.
    private static let floodedByteCount = 32 << 20
    private static let patienceMilliseconds: Int64 = 250
    /// Local publishers can keep the workers congested. Links must be read nevertheless.
    private static let longestReadingPause: Int64 = 100

    /// The links for which publishers wait, and when each last took bytes.
    private var lagging: [LinkID: (sentAt: Int64, isFlooded: Bool)] = [:]
    /// The links whose sockets may have more bytes. The poller does not report these again.
    private var unread: Set<LinkID> = []
    /// When the workers were last seen without congestion or with progress, and their number of deliveries then.
    private var progress: (time: Int64, deliveryCount: Int) = (0, 0)
    private var readAt: Int64 = 0

    // MARK: Sending

    /// Notes the state of a link after it has tried to send.
    mutating func note(_ link: LinkID, unsentByteCount: Int, sentAt: Int64) {
        guard unsentByteCount > Self.laggingByteCount || !lagging.isEmpty else { return }
        lagging[link] =
            unsentByteCount > Self.laggingByteCount ? (sentAt, unsentByteCount > Self.floodedByteCount) : nil
    }

    func holdsPublishers(at now: Int64) -> Bool {
        lagging.values.contains { Self.isAwaited(sentAt: $0.sentAt, at: now) }
    }

    /// The channels whose publishers must wait; nil for none.
    func heldChannels(at now: Int64, filter: (LinkID) -> ChannelFilter) -> ChannelFilter? {
        lagging.reduce(nil) { channels, link in
            guard Self.isAwaited(sentAt: link.value.sentAt, at: now) else { return channels }
            let own = link.value.isFlooded ? .all : filter(link.key)
            return channels?.union(own) ?? own
        }
    }

    /// Publishers wait only for a link that has lately taken bytes.
    private static func isAwaited(sentAt: Int64, at now: Int64) -> Bool { now - sentAt < patienceMilliseconds }

    // MARK: Receiving

    var hasUnreadLinks: Bool { !unread.isEmpty }

    mutating func readLater(_ link: LinkID) { unread.insert(link) }

    /// Whether the bus has interrupted its reading of a link, and continues by itself.
    func postpones(_ link: LinkID) -> Bool { unread.contains(link) }

    /// Returns the links with which reading continues; none while it waits for the workers.
    mutating func takeUnreadLinks(areWorkersCongested: Bool, deliveryCount: Int, at now: Int64) -> Set<LinkID> {
        if !areWorkersCongested || deliveryCount != progress.deliveryCount { progress = (now, deliveryCount) }
        let isWorthWaiting = areWorkersCongested && now - progress.time < Self.patienceMilliseconds
        guard !isWorthWaiting || now - readAt >= Self.longestReadingPause else { return [] }
        readAt = now
        return exchange(&unread, with: [])
    }

    mutating func forget(_ link: LinkID) {
        lagging[link] = nil
        unread.remove(link)
    }
}
