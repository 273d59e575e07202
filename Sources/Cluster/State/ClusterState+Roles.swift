// Changes the roles (primary or replica) of this node and of the nodes that it knows.

extension ClusterState {
    /// Applies the role in a member's header.
    ///
    /// - Returns: false if the packet is older than a failover that this node knows of.
    mutating func adoptRole(of sender: NodeIndex, from header: BusHeader) -> Bool {
        guard let primaryID = header.replicaOf else {
            becomePrimary(sender)
            return true
        }
        let claimed = nodes.index(of: primaryID).flatMap { nodes[$0].isInHandshake || $0 == sender ? nil : $0 }
        if nodes[sender].isPrimary {
            guard demote(sender, under: claimed, from: header) else { return false }
        }
        guard nodes[sender].replicaOf != claimed || !nodes[sender].isReplica else { return true }
        let former = nodes[sender].replicaOf
        nodes[sender].flags.remove([.primary, .attractsReplicas])
        nodes[sender].flags.insert(.replica)
        nodes[sender].replicaOf = claimed
        if let former, former != claimed { replicaLeft(former, except: sender) }
        if let claimed {
            nodes[claimed].flags.insert(.attractsReplicas)
            setShard(nodes[claimed].shard, of: sender)
        }
        deferred.save = true
        deferred.healthCheck = true
        deferred.slotMap = true
        leaveReplicaChain()
        return true
    }

    /// Removes all slots from `sender`, a former primary that now says it replicates `claimed`. If this reveals a
    /// failover within the shard, `claimed` gets the slots. Otherwise they become unassigned.
    ///
    /// - Returns: false if the packet is older than a failover that this node knows of.
    private mutating func demote(_ sender: NodeIndex, under claimed: NodeIndex?, from header: BusHeader) -> Bool {
        guard let claimed, nodes[claimed].shard == nodes[sender].shard else {
            for slot in nodes[sender].slots { setOwner(of: slot, to: nil) }
            return true
        }
        // The packet was sent before a failover that this node knows of already.
        let isCapable = nodes[sender].hasMajorityRules
        guard !isCapable || nodes[sender].slots.isEmpty || nodes[sender].configEpoch <= header.configEpoch else {
            return false
        }
        guard nodes[claimed].configEpoch <= header.configEpoch else { return false }
        // The sender has replaced its dead primary since. Its two links can deliver packets in the wrong order.
        let hasReplaced = nodes[claimed].isFailed && nodes[claimed].slots.isEmpty && !nodes[sender].slots.isEmpty
        guard !hasReplaced || nodes[sender].configEpoch <= header.configEpoch else { return false }
        // If the packet names this node as primary although this node is a replica, the packet is outdated.
        guard claimed != .myself || myself.isPrimary else { return false }
        guard nodes[claimed].isReplica else {
            for slot in nodes[sender].slots { setOwner(of: slot, to: nil) }
            return true
        }
        // After a failover, the old primary's packet has arrived before that of the new one.
        log(.notice, "Node \(nodes[claimed].id) has taken over from node \(nodes[sender].id)")
        becomePrimary(claimed)
        nodes[claimed].configEpoch = header.configEpoch
        // The sender may have handed slots over before the failover.
        for slot in nodes[sender].slots {
            setOwner(of: slot, to: !isCapable || header.slots.contains(slot) ? claimed : nil)
        }
        deferred.durableSave = true
        return true
    }

    mutating func becomePrimary(_ index: NodeIndex) {
        guard !nodes[index].isPrimary else { return }
        let former = nodes[index].replicaOf
        nodes[index].replicaOf = nil
        nodes[index].flags.remove(.replica)
        nodes[index].flags.insert(.primary)
        // Its former primary may have voted for a successor of this node, which needs three voters or more.
        if nodes[index].hasMajorityRules, !nodes.roll.namesVoters, nodes.voterCount > 2 {
            nodes[index].contactedAt = nil
        }
        if let former {
            replicaLeft(former, except: index)
            nodes[index].flags.insert(.attractsReplicas)
        }
        deferred.save = true
        deferred.healthCheck = true
        deferred.slotMap = true
    }

    // MARK: This node

    /// Makes this node a replica of `primary`. This node must not own slots.
    mutating func follow(_ primary: NodeIndex) {
        precondition(primary != .myself && myself.slots.isEmpty, "a replica cannot own slots")
        guard myself.replicaOf != primary else { return }
        endManualFailover()
        election = Election()
        let former = myself.replicaOf
        // Redis does not know the open slots of the primary that it has replaced.
        let keepsOpenSlots =
            nodes[primary].shard == myself.shard && nodes[primary].flags.contains(.understandsLightPublish)
        if !keepsOpenSlots { slots.closeAll() }
        if nodes[primary].shard == myself.shard {
            let hasAllData = hasCurrentData && configuration.replicaWriteQuorum > 0
            replication.noteNewPrimary(at: position, upToDateAt: hasAllData ? now : replication.upToDateAt)
        } else {
            // This node's data belongs to its old shard, so it cannot be elected until it has copied the new primary.
            replication.noteNewPrimary(at: DataPosition(standing: .empty), upToDateAt: nil)
            setShard(nodes[primary].shard, of: .myself)
        }
        survey.end()
        stopYielding()
        nodes[.myself].flags.subtract([.primary, .attractsReplicas])
        nodes[.myself].flags.insert(.replica)
        nodes[.myself].replicaOf = primary
        nodes[primary].flags.insert(.attractsReplicas)
        if let former { replicaLeft(former, except: .myself) }
        log(.notice, "This node is a replica of node \(nodes[primary].id) now")
        record(.following, .myself, primary)
        deferred.durableSave = true
        deferred.healthCheck = true
        deferred.pongBroadcast = true
        deferred.slotMap = true
    }

    /// If this node's primary has become a replica, follows the new primary of the shard. Replicas only replicate
    /// primaries.
    mutating func leaveReplicaChain() {
        guard let primary = myself.replicaOf, let successor = nodes[primary].replicaOf, successor != .myself,
            nodes[successor].isPrimary
        else { return }
        follow(successor)
    }

    /// Follows a node that has replaced this node, or its primary, while that had no slots. The winner has taken the
    /// slots of a transfer, so no loss of slots reveals the failover. Called at every tick.
    mutating func followSuccessor() {
        guard let successor = successor(of: myself.replicaOf ?? .myself), nodes[successor].hasMajorityRules else {
            return
        }
        follow(successor)
    }

    /// Moves to a primary that has lost all its replicas, if this node is a spare replica. Called at every tick of a
    /// replica.
    mutating func migrateToOrphanedPrimary() {
        guard configuration.allowsReplicaMigration, let primary = myself.replicaOf else { return }
        let target = replicaMigration.target(
            from: primary,
            in: nodes,
            isHealthy: health == .ok,
            at: now,
            configuration
        )
        guard let target else { return }
        log(.notice, "Node \(nodes[target].id) has lost all its replicas, so this node becomes its replica")
        follow(target)
    }

    /// Replaces this node's primary and takes all its slots, and those of `transfers`.
    mutating func takeOver(from primary: NodeIndex, with transfers: [SlotTransfer] = []) {
        endManualFailover()
        election = Election()
        let inherited = inheritance(of: primary)
        replication.noteLoss(of: nodes[primary].slots.subtracting(inherited))
        becomePrimary(.myself)
        record(.promoted, .myself, primary)
        for slot in nodes[primary].slots { setOwner(of: slot, to: inherited.contains(slot) ? .myself : nil) }
        take(transfers)
        inheritOpenSlots()
        votesSince = now
        survey.end()
        for index in nodes.indices { nodes[index].knowsRivalSince = nil }
        // The former primary may have failed before it could delete the keys of the slots that it has lost.
        let orphaned = replication.takeLostSlots().subtracting(myself.slots)
        if !orphaned.isEmpty { add(.dropKeys(of: orphaned)) }
        renewLease()
        deferred.durableSave = true
        deferred.pongBroadcast = true
    }

    /// Makes this node a primary without slots and data, in a new shard.
    mutating func becomeEmptyPrimary() {
        endManualFailover()
        election = Election()
        becomePrimary(.myself)
        nodes[.myself].shard = .random(using: &random)
        slots.closeAll()
        add(.dropAllKeys)
    }

    /// Must be called when `gone` stops being a replica of `primary`. If `gone` was the last replica, `primary` no
    /// longer attracts spare replicas of other primaries.
    mutating func replicaLeft(_ primary: NodeIndex, except gone: NodeIndex) {
        guard !nodes.replicas(of: primary).contains(where: { $0 != gone }) else { return }
        nodes[primary].flags.remove(.attractsReplicas)
    }
}
