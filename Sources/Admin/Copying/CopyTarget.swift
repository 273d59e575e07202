// The cluster that a restore or an import writes into, and what happens to the keys that it has.

internal import ApusCluster

struct CopyTarget: Sendable {
    let survey: Survey
    private let cluster: RemoteCluster
    private let flushes: Bool

    init(_ cluster: RemoteCluster, flushing: Bool) throws {
        (self.cluster, flushes, survey) = (cluster, flushing, try cluster.steadySurvey())
        try survey.requireOwners()
        guard survey.uncoveredSlots.isEmpty, survey.openSlots.isEmpty else {
            throw AdminError(
                "Some slots are open or have no owner. Run `apus cluster create` or `apus cluster check --fix` first."
            )
        }
    }

    var plan: [String] { flushes && survey.keyCount > 0 ? ["Delete all \(survey.keyCount) keys of the cluster."] : [] }

    var remarks: [String] {
        guard !flushes, survey.keyCount > 0 else { return [] }
        return [
            "The cluster has \(survey.keyCount) keys. Those with the same name are replaced, and the others stay; --flush deletes them."
        ]
    }

    func prepare() throws {
        guard flushes else { return }
        for owner in survey.owners { try cluster.connection(to: owner).call("FLUSHALL") }
    }
}
