// Checks the directives that need a cluster with an authenticated bus.

package import ApusConfiguration

extension Configuration {

    /// Throws if a directive that needs an authenticated bus is on, and something rules it out.
    ///
    /// - Parameter crossSlotObstacle: the reason why the present cluster rules `cluster-allow-cross-slot` out, if any.
    package func checkClusterFeatures(crossSlotObstacle: @autoclosure () -> String? = nil) throws(ApplyError) {
        if requiresAuthenticatedBus, isClusterEnabled {
            try require("cluster-bus-port-protected-mode", because: "anyone who reaches the bus could act as a member")
        }
        if autopilot.isOn {
            let lacksReplicas = autopilot.replicaCount < configuredWriteQuorum
            try require(
                "cluster-autopilot",
                because: "it obeys messages of other nodes",
                obstacle: lacksReplicas ? "cluster-autopilot-replicas must be at least replica-write-quorum" : nil
            )
        }
        if clusterVoters == .all {
            try require("cluster-voters", because: "the nodes agree on the voters over the bus")
        }
        for (name, port) in [("gateway-port", gateway.port), ("gateway-tls-port", tls.gatewayPort)] where port != 0 {
            try require(name, because: "other nodes run commands with the rights of its clients")
        }
        if singleShard.allowsCrossSlot {
            try require(
                "cluster-allow-cross-slot",
                because: "other nodes decide where its clients go",
                obstacle: crossSlotObstacle()
            )
        }
    }

    private func require(_ directive: String, because purpose: String, obstacle: String? = nil) throws(ApplyError) {
        let reason: String? =
            if !isClusterEnabled {
                "it needs cluster-enabled yes"
            } else if !isBusAuthenticated {
                "it needs cluster-secret or tls-cluster, because \(purpose)"
            } else { obstacle }
        if let reason { throw ApplyError(directive: directive, reason: reason) }
    }
}
