// Checks whether `cluster-allow-cross-slot` may be on.

internal import ApusConfiguration

extension Configuration {
    /// Throws if the directive is on, and other settings or the cluster rule it out.
    ///
    /// - Parameter obstacle: the reason why the present cluster rules it out, if any.
    func checkCrossSlot(obstacle: String? = nil) throws(ApplyError) {
        let reason: String? =
            if !singleShard.allowsCrossSlot { nil } else if !isClusterEnabled {
                "it needs cluster-enabled yes"
            } else if !isBusAuthenticated {
                "it needs cluster-secret or tls-cluster, because other nodes decide where its clients go"
            } else { obstacle }
        if let reason { throw ApplyError(directive: "cluster-allow-cross-slot", reason: reason) }
    }
}
