// Epochs: `currentEpoch` is the logical clock of the cluster, `configEpoch` the version of a primary's claim to its
// slots.

extension ClusterState {
    /// Takes over greater epochs from a member's header.
    mutating func adoptEpochs(_ header: BusHeader, from index: NodeIndex) {
        if header.currentEpoch > currentEpoch {
            currentEpoch = header.currentEpoch
            deferred.save = true
        }
        // The header of a replica contains the epoch of its primary.
        if header.replicaOf == nil, header.configEpoch > nodes[index].configEpoch {
            nodes[index].configEpoch = header.configEpoch
            // An open vote for a renewal stays in nodes.conf until this epoch replaces it there.
            if nodes[index].hasMajorityRules, nodes[index].isPrimary {
                deferred.save = true
            } else {
                deferred.durableSave = true
            }
            abandonElection(overtakenBy: header.configEpoch)
        }
    }

    /// Takes a new epoch if a primary with a greater id has the same epoch as this one. Otherwise, both could claim a
    /// slot forever.
    ///
    /// A node that may have been replaced must not outrank its successor. So a node that has slots, and replicas or an
    /// offer, asks for votes. Only an administrator can give two nodes the same slot and epoch, and the voters then
    /// disagree on the owner. So this case needs no votes either.
    mutating func resolveEpochCollision(with index: NodeIndex, claiming claim: SlotSet) {
        guard nodes[index].isPrimary, myself.isPrimary, nodes[index].configEpoch == myself.configEpoch,
            myself.id < nodes[index].id, !awaitsRecollection(of: index)
        else { return }
        let mayBeReplaced = myself.isVotingPrimary && (!shardMembers.isEmpty || !offers.isEmpty)
        if mayBeReplaced, !claim.overlaps(myself.slots), decidesByMajority {
            (collidingEpoch, deferred.handOver) = (myself.configEpoch, true)
            return
        }
        takeNewEpoch()
        log(.notice, "Node \(nodes[index].id) had the same epoch. This node's epoch is \(myself.configEpoch) now")
        deferred.pongBroadcast = true
    }

    /// Takes a new epoch without a vote, so that this node's claims are the newest.
    ///
    /// - Returns: false if no new epoch is needed, because only this node has the greatest one.
    mutating func bumpEpochWithoutConsensus() -> Bool {
        let newest = nodes.indices.reduce(currentEpoch) { max($0, nodes[$1].configEpoch) }
        let isShared = nodes.indices.contains {
            $0 != .myself && nodes[$0].isPrimary && nodes[$0].configEpoch == newest
        }
        guard myself.configEpoch == 0 || myself.configEpoch != newest || isShared else { return false }
        currentEpoch = newest
        takeNewEpoch()
        return true
    }

    /// Gives this node the greatest known epoch plus two. One epoch is skipped, because another node may have taken it
    /// without telling anyone.
    mutating func outrunUnknownEpoch() {
        currentEpoch = nodes.indices.reduce(currentEpoch) { max($0, nodes[$1].configEpoch) }
        if currentEpoch < .max { currentEpoch += 1 }
        takeNewEpoch()
    }

    private mutating func takeNewEpoch() {
        // The epoch saturates instead of overflowing. Only a faulty or hostile peer can raise it that far.
        if currentEpoch < .max { currentEpoch += 1 }
        nodes[.myself].configEpoch = currentEpoch
        deferred.durableSave = true
    }
}
