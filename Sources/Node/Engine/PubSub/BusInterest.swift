// The channels for which this node needs the messages of the bus. The clients of the gateway get theirs by another way.

package import ApusCluster
internal import Synchronization

/// Thread: any.
package final class BusInterest: Sendable {
    private struct State {
        /// The number of subscriptions for each `ChannelFilter.prefix`.
        var counts: [[UInt8]: Int] = [:]
        /// All members send at least these messages.
        var assured = ChannelFilter.all
    }

    private let state = Mutex(State())

    /// Returns whether all members already send the messages of a new subscription.
    func add(_ prefix: [UInt8]) -> Bool {
        state.withLock { state in
            state.counts[prefix, default: 0] += 1
            return state.assured.matches(prefix)
        }
    }

    func remove(_ prefix: [UInt8]) {
        state.withLock { state in
            let count = state.counts[prefix, default: 1] - 1
            state.counts[prefix] = count > 0 ? count : nil
        }
    }

    /// Notes that all members know of a wider filter.
    package func assure(_ filter: ChannelFilter) { state.withLock { $0.assured = filter } }

    /// Returns the least filter that the members may get. A subscription that is not assured yet widens it again.
    package func narrow() -> ChannelFilter {
        state.withLock { state in
            guard state.counts.count <= 8 * ChannelFilter.countLimit else { return state.assured }
            let narrower = ChannelFilter(prefixes: state.counts.keys.filter(state.assured.matches))
            if narrower.prefixes.allSatisfy(state.assured.matches) { state.assured = narrower }
            return state.assured
        }
    }
}
