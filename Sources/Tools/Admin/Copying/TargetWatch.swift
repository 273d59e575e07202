// Notices the events in a cluster that lose copied keys, and waits until the copy is safe.

internal import ApusCluster

struct TargetWatch: Sendable {
    private let cluster: RemoteCluster
    private let allowsEvictions: Bool
    /// The nodes that have owned slots during the copy, as they were first seen.
    private var owners: [NodeID: Survey.Node]
    /// Whether a primary has become a replica. It may have confirmed writes that its successor lacks.
    private(set) var hasSeenFailover = false

    init(_ cluster: RemoteCluster, since survey: Survey, allowingEvictions: Bool) {
        allowsEvictions = allowingEvictions
        self.cluster = cluster
        owners = Dictionary(survey.owners.map { ($0.id, $0) }) { first, _ in first }
    }

    /// Throws if a primary has evicted keys, has restarted, or was replaced while it was down.
    ///
    /// - Returns: the present state, in which a primary may be silent without a known outcome.
    mutating func requireNoLoss() throws -> Survey {
        let now = try cluster.survey()
        for owner in now.owners where owner.isUp && owners[owner.id] == nil { owners[owner.id] = owner }
        for owner in owners.values {
            guard let node = now[owner.id] else {
                owners[owner.id] = nil
                continue
            }
            if node.isUp ? node.info["run_id"] != owner.info["run_id"] : node.line.slots.isEmpty {
                throw AdminError("\(owner.address) has failed meanwhile, so copied keys may be lost.")
            }
            let count = node.info.number("evicted_keys") - owner.info.number("evicted_keys")
            if count > 0, !allowsEvictions {
                let limits =
                    node.info.databaseMemory.values.contains { $0.limit != nil } ? " or a database-maxmemory" : ""
                throw AdminError(
                    "\(owner.address) has reached its maxmemory\(limits), and has evicted \(counted(count, "key")). Raise that limit, or add shards."
                )
            }
            guard node.isUp, node.line.slots.isEmpty else { continue }
            if !node.isPrimary { hasSeenFailover = true }
            owners[owner.id] = nil
        }
        return now
    }

    /// Waits until all nodes agree on the owners, and the linked replicas have all that their primaries have now.
    mutating func settle() throws -> Survey {
        var goal: Survey?
        let isSettled = try poll(forSeconds: 60) {
            let now = try requireNoLoss()
            guard now.owners.allSatisfy({ $0.isUp && $0.clusterInfo["cluster_state"] == "ok" }), now.dissenters.isEmpty
            else { return false }
            if goal?.hasSameOwners(as: now) != true { goal = now }
            return goal?.owners.allSatisfy { owner in
                now.replicas(of: owner.id).allSatisfy { !$0.isLinked || $0.offset >= owner.offset }
            } == true
        }
        guard isSettled, let goal else {
            throw AdminError("The cluster has not come to rest for a minute. `apus cluster check` says why.")
        }
        return goal
    }
}
