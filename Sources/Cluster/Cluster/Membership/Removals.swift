// For CLUSTER FORGET <id> EVERYWHERE, repeats a removal until all members have confirmed it. `RemovedNodes` is the table.

package enum Removals {
    package static func removeEverywhere(_ id: NodeID, _ core: inout ClusterCore) {
        let members = core.nodes.indices.filter { $0 != .myself && !core.nodes[$0].isInHandshake }
        core.removedNodes.removeEverywhere(id, members: members, at: core.now)
    }

    /// For each running FORGET EVERYWHERE, renews the blacklist entry and pings the members that have not confirmed the
    /// removal. Called at every tick.
    static func tick(_ core: inout ClusterCore) {
        for removal in core.removedNodes.removals {
            core.removedNodes.block(removal.id, until: core.now + core.configuration.blacklistTime)
            for index in removal.unconfirmed {
                let node = core.nodes[index]
                guard let link = node.outbound, core.links[link].isConnected else { continue }
                if !node.flags.contains(.understandsExtensions), node.pongReceived != nil {
                    // Redis 7.0 ignores the heartbeat extension that lists removed nodes, so it needs its own CLUSTER
                    // FORGET.
                    core.removedNodes.noteIncapable(index, of: removal.id)
                    core.log(
                        .warning,
                        "Node \(node.id) does not remove node \(removal.id), because its version does not know the request. "
                            + "Send CLUSTER FORGET to it."
                    )
                } else if node.pingSent == nil {
                    core.sendHeartbeat(.ping, on: link)
                }
            }
        }
        // A member that came back late may have gossiped about the node before removing it, so the removal is repeated
        // for a while.
        let delay = max(core.configuration.blacklistTime, core.nodeTimeout * 4)
        for id in core.removedNodes.endConfirmed(after: delay, at: core.now) {
            core.log(.notice, "All members that understand the request have removed node \(id)")
        }
    }

    /// Ends the removal of a node that an administrator has met again, here and on the members that understand it.
    static func readmit(_ id: NodeID, _ core: inout ClusterCore) {
        core.readmitFormerMember(id)
        guard core.removedNodes.readmit(id, at: core.now) else { return }
        for index in core.nodes.indices where core.nodes[index].hasIdentity {
            if let link = core.nodes[index].outbound { core.send(.module(Readmission(node: id).message), on: link) }
        }
    }
}
