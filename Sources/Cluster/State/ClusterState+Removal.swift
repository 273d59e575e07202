// Removes nodes from the tables of this node. For CLUSTER FORGET <id> EVERYWHERE, also repeats the removal until all
// members have confirmed it. `RemovedNodes` stores the state.

extension ClusterState {
    /// Removes a node with its links and failure reports, and unassigns its slots.
    mutating func removeNode(_ index: NodeIndex) {
        let node = nodes[index]
        if !node.isInHandshake { record(.removed, index, at: index) }
        for slot in node.slots { setOwner(of: slot, to: nil) }
        slots.migrating = slots.migrating.filter { $0.value != index }
        slots.importing = slots.importing.filter { $0.value != index }
        for other in nodes.indices {
            nodes[other].failureReports.remove(by: index)
            if nodes[other].replicaOf == index { nodes[other].replicaOf = nil }
        }
        if let primary = node.replicaOf { replicaLeft(primary, except: index) }
        removedNodes.removeMember(index)
        if let link = node.outbound { closeLink(link) }
        if let link = nodes[index].inbound { closeLink(link) }
        nodes.remove(index)
        gossip.remove(index)
        auditorReports.remove(index)
        replicaMigration.remove(index)
        guard !node.isInHandshake else { return }
        deferred.save = true
        deferred.healthCheck = true
        deferred.slotMap = true
    }

    /// Ends the removal of a node that an administrator has met again, here and on the members that understand it.
    mutating func readmit(_ id: NodeID) {
        readmitFormerMember(id)
        guard removedNodes.readmit(id, at: now) else { return }
        for index in nodes.indices where nodes[index].hasIdentity {
            if let link = nodes[index].outbound { send(.module(Readmission(node: id).message), on: link) }
        }
    }

    mutating func removeEverywhere(_ id: NodeID) {
        let members = nodes.indices.filter { $0 != .myself && !nodes[$0].isInHandshake }
        removedNodes.removeEverywhere(id, members: members, at: now)
    }

    /// For each running FORGET EVERYWHERE, renews the blacklist entry and pings the members that have not confirmed the
    /// removal. Called at every tick.
    mutating func repeatRemovals() {
        for removal in removedNodes.removals {
            removedNodes.block(removal.id, until: now + configuration.blacklistTime)
            for index in removal.unconfirmed {
                let node = nodes[index]
                guard let link = node.outbound, links[link].isConnected else { continue }
                if !node.flags.contains(.understandsExtensions), node.pongReceived != nil {
                    // Redis 7.0 ignores the heartbeat extension that lists removed nodes, so it needs its own CLUSTER
                    // FORGET.
                    removedNodes.noteIncapable(index, of: removal.id)
                    log(
                        .warning,
                        "Node \(node.id) does not remove node \(removal.id), because its version does not know the request. "
                            + "Send CLUSTER FORGET to it."
                    )
                } else if node.pingSent == nil {
                    sendHeartbeat(.ping, on: link)
                }
            }
        }
        // A member that came back late may have gossiped about the node before removing it, so the removal is repeated
        // for a while.
        let delay = max(configuration.blacklistTime, configuration.nodeTimeout * 4)
        for id in removedNodes.endConfirmed(after: delay, at: now) {
            log(.notice, "All members that understand the request have removed node \(id)")
        }
    }
}
