// The cluster that a restore or an import writes into, and what happens to the keys that it has.

internal import ApusCluster

struct CopyTarget: Sendable {
    let survey: Survey
    private let cluster: RemoteCluster
    let flushes: Bool

    init(_ cluster: RemoteCluster, flushing: Bool) throws {
        (self.cluster, flushes, survey) = (cluster, flushing, try cluster.steadySurvey())
        try survey.requireOwners()
        guard survey.uncoveredSlots.isEmpty, survey.openSlots.isEmpty else {
            throw AdminError(
                "Some slots are open or have no owner. Run `apus cluster create` or `apus cluster check --fix` first."
            )
        }
    }

    var plan: [String] {
        flushes && survey.keyCount > 0 ? ["Delete all keys of the cluster (\(survey.keyCount))."] : []
    }

    var remarks: [String] {
        guard !flushes, survey.keyCount > 0 else { return [] }
        return [
            "The cluster has \(counted(survey.keyCount, "key")). Those with the same name are replaced, and the others stay; --flush deletes them."
        ]
    }

    func prepare() throws {
        guard flushes else { return }
        for owner in survey.owners { try cluster.connection(to: owner).call("FLUSHALL") }
    }

    /// Throws unless all primaries have the databases. This is checked before any key is deleted or replaced.
    func require(databases: Set<Int>) throws {
        guard let last = databases.max() else { return }
        for owner in survey.owners {
            let connection = try cluster.connection(to: owner)
            try connection.select(forCopy: last)
            try connection.select(0)
        }
    }

    /// Throws if a primary has restarted or was replaced while it was down. Replication is asynchronous, so keys that it
    /// has confirmed may be lost.
    ///
    /// - Returns: the present state, in which a primary may be silent without a known outcome.
    func requireNoFailure() throws -> Survey {
        let now = try cluster.survey()
        for owner in survey.owners {
            guard let node = now[owner.id],
                node.isUp ? node.info["run_id"] != owner.info["run_id"] : node.line.slots.isEmpty
            else { continue }
            throw AdminError(
                "\(owner.address) has failed meanwhile, so copied keys may be lost. Run the command again."
            )
        }
        return now
    }
}
