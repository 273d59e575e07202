// Keeps the node's `ChannelFilter` as narrow as its subscriptions allow, and lets new subscribers wait until it covers them.

internal import ApusCluster
internal import ApusEngine

/// Thread: the cluster's.
struct ChannelFilterKeeper {
    /// A filter shrinks only so often, so that subscribers who come and go seldom wait.
    private static let narrowingInterval = Duration.seconds(10)

    private let core: Core
    private var waiting: ArraySlice<(filter: ChannelFilter, version: UInt64, time: Instant, ticket: Ticket)> = []
    /// Nil while nobody uses the filter. It then matches all channels.
    private var narrowedAt: Instant?

    init(_ core: Core) { self.core = core }

    mutating func widen(by filter: ChannelFilter, then ticket: Ticket, _ state: inout ClusterState, at now: Instant) {
        let wider = state.channelFilter.union(filter)
        waiting.append((wider, state.setChannelFilter(wider, at: now), now, ticket))
    }

    /// Called in each turn.
    mutating func advance(_ state: inout ClusterState, at now: Instant) {
        while let first = waiting.first, state.isChannelFilterKnown(first.version, since: first.time, at: now) {
            waiting.removeFirst()
            core.busInterest.assure(first.filter)
            core.post(.answer(first.ticket, []), to: first.ticket.worker)
        }
        guard waiting.isEmpty else { return }
        if !state.isChannelFilterUsed(at: now) {
            guard narrowedAt.take() != nil else { return }
            state.setChannelFilter(.all, at: now)
            core.busInterest.assure(.all)
        } else if narrowedAt.map({ now - $0 >= Self.narrowingInterval }) ?? true {
            narrowedAt = now
            state.setChannelFilter(core.busInterest.narrow(), at: now)
        }
    }
}
