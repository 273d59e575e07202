// The last counters that the members have reported for INFO on the gateway. With them, a sum over the cluster does not
// fall when a member is down, restarts or leaves.

package import ApusCluster
internal import Synchronization

/// Thread: any.
package final class MemberCounters: Sendable {
    package typealias Values = [String: Int64]

    private struct State {
        var members: [NodeID: (epoch: String, values: Values)] = [:]
        /// The sums of the epochs that have ended.
        var retired: Values = [:]
        var resetCount = 0

        mutating func retire(_ id: NodeID) {
            retired.merge(members.removeValue(forKey: id)?.values ?? [:], uniquingKeysWith: &+)
        }
    }

    private let state = Mutex(State())

    package init() {}

    /// How often CONFIG RESETSTAT has run on this node.
    package var resetCount: Int { state.withLock { $0.resetCount } }

    package func reset() { state.withLock { $0 = State(resetCount: $0.resetCount + 1) } }

    /// Adds reports, and returns the sums of all counters.
    ///
    /// - Parameter reports: one for each member; nil if it is missing. Its epoch changes when its counters begin anew.
    package func totals(after reports: [NodeID: (epoch: String, values: Values)?]) -> Values {
        state.withLock { state in
            for id in state.members.keys where reports[id] == nil { state.retire(id) }
            for case (let id, let report?) in reports {
                if state.members[id]?.epoch != report.epoch { state.retire(id) }
                // The reports that two workers have asked for may arrive in any order.
                state.members[id, default: (report.epoch, [:])].values.merge(report.values, uniquingKeysWith: max)
            }
            return state.members.values.reduce(into: state.retired) { $0.merge($1.values, uniquingKeysWith: &+) }
        }
    }
}
