// Checks `cluster-voters` against the other settings.

internal import ApusConfiguration

extension Configuration {
    /// Throws if all nodes should vote, and other settings rule that out.
    func checkVoters() throws(ApplyError) {
        guard clusterVoters == .all, !isClusterEnabled || !isBusAuthenticated else { return }
        let reason =
            isClusterEnabled
            ? "it needs cluster-secret or tls-cluster, because the nodes agree on the voters over the bus"
            : "it needs cluster-enabled yes"
        throw ApplyError(directive: "cluster-voters", reason: reason)
    }
}
