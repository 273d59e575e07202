// Changes the roles of this node and of the members. A new role ends the work of several protocols.

extension ClusterState {
    /// Applies the role in a member's header.
    ///
    /// - Returns: false if the packet is older than a failover that this node knows of.
    mutating func adoptRole(of sender: NodeIndex, from header: BusHeader) -> Bool {
        guard let primaryID = header.replicaOf else {
            core.becomePrimary(sender)
            return true
        }
        let claimed = core.nodes.index(of: primaryID).flatMap {
            core.nodes[$0].isInHandshake || $0 == sender ? nil : $0
        }
        if core.nodes[sender].isPrimary {
            guard demote(sender, under: claimed, from: header) else { return false }
        }
        guard core.nodes[sender].replicaOf != claimed || !core.nodes[sender].isReplica else { return true }
        let former = core.nodes[sender].replicaOf
        core.nodes[sender].flags.remove([.primary, .attractsReplicas])
        core.nodes[sender].flags.insert(.replica)
        core.nodes[sender].replicaOf = claimed
        if let former, former != claimed { core.replicaLeft(former, except: sender) }
        if let claimed {
            core.nodes[claimed].flags.insert(.attractsReplicas)
            core.setShard(core.nodes[claimed].shard, of: sender)
        }
        core.schedule([.save, .healthCheck, .slotMap])
        leaveReplicaChain()
        return true
    }

    /// Removes all slots from `sender`, a former primary that now says it replicates `claimed`. If this reveals a
    /// failover within the shard, `claimed` gets the slots. Otherwise they become unassigned.
    ///
    /// - Returns: false if the packet is older than a failover that this node knows of.
    private mutating func demote(_ sender: NodeIndex, under claimed: NodeIndex?, from header: BusHeader) -> Bool {
        guard let claimed, core.nodes[claimed].shard == core.nodes[sender].shard else {
            core.setOwner(of: core.nodes[sender].slots, to: nil)
            return true
        }
        // The packet was sent before a failover that this node knows of already.
        let isCapable = core.nodes[sender].hasMajorityRules
        guard !isCapable || core.nodes[sender].slots.isEmpty || core.nodes[sender].configEpoch <= header.configEpoch
        else { return false }
        guard core.nodes[claimed].configEpoch <= header.configEpoch else { return false }
        // The sender has replaced its dead primary since. Its two links can deliver packets in the wrong order.
        let hasReplaced =
            core.nodes[claimed].isFailed && core.nodes[claimed].slots.isEmpty && !core.nodes[sender].slots.isEmpty
        guard !hasReplaced || core.nodes[sender].configEpoch <= header.configEpoch else { return false }
        // If the packet names this node as primary although this node is a replica, the packet is outdated.
        guard claimed != .myself || core.myself.isPrimary else { return false }
        guard core.nodes[claimed].isReplica else {
            core.setOwner(of: core.nodes[sender].slots, to: nil)
            return true
        }
        // After a failover, the old primary's packet has arrived before that of the new one.
        core.log(.notice, "Node \(core.nodes[claimed].id) has taken over from node \(core.nodes[sender].id)")
        core.becomePrimary(claimed)
        core.nodes[claimed].configEpoch = header.configEpoch
        // The sender may have handed slots over before the failover.
        if isCapable { core.setOwner(of: core.nodes[sender].slots.subtracting(header.slots), to: nil) }
        core.setOwner(of: core.nodes[sender].slots, to: claimed)
        core.schedule(.durableSave)
        return true
    }

    /// Removes a member from the tables and the protocols.
    ///
    /// - Parameter time: how long gossip cannot add it again.
    package mutating func removeMember(_ index: NodeIndex, blockingFor time: Duration? = nil) {
        if let time { core.removedNodes.block(core.nodes[index].id, until: core.now + time) }
        core.removeNode(index)
        secretChange.remove(index)
        failureDetector.remove(index)
        lease.contacts.remove(index)
        voter.remove(index)
        failover.remove(index)
        handOver.remove(index)
        replicaMigration.remove(index)
        restart.remove(index)
        reentry.remove(index)
        statusExchange.remove(index)
        fitnessExchange.remove(index)
        interest.remove(index)
    }

    // MARK: This node

    /// Makes this node a replica of `primary`. This node must not own slots.
    mutating func follow(_ primary: NodeIndex) {
        precondition(primary != .myself && core.myself.slots.isEmpty, "a replica cannot own slots")
        guard core.myself.replicaOf != primary else { return }
        failover.cancel(&core)
        let former = core.myself.replicaOf
        // Redis does not know the open slots of the primary that it has replaced.
        let keepsOpenSlots =
            core.nodes[primary].shard == core.myself.shard
            && core.nodes[primary].flags.contains(.understandsLightPublish)
        if !keepsOpenSlots { core.slots.closeAll() }
        if core.nodes[primary].shard == core.myself.shard {
            let hasAllData = core.hasCurrentData && core.configuration.replicaWriteQuorum > 0
            core.replication.noteNewPrimary(
                at: core.position,
                upToDateAt: hasAllData ? core.now : core.replication.upToDateAt
            )
        } else {
            // This node's data belongs to its old shard, so it cannot be elected until it has copied the new primary.
            core.replication.noteNewPrimary(at: CopyPosition(standing: .empty), upToDateAt: nil)
            core.setShard(core.nodes[primary].shard, of: .myself)
            core.journal = SlotJournal()
        }
        core.survey.end()
        restart.stopYielding(&handOver, &core)
        resignation.end(&core)
        core.nodes[.myself].flags.subtract([.primary, .attractsReplicas])
        core.nodes[.myself].flags.insert(.replica)
        core.nodes[.myself].replicaOf = primary
        core.nodes[primary].flags.insert(.attractsReplicas)
        if let former { core.replicaLeft(former, except: .myself) }
        core.log(.notice, "This node is a replica of node \(core.nodes[primary].id) now")
        core.record(.following, .myself, primary)
        core.schedule([.durableSave, .healthCheck, .pongBroadcast, .slotMap])
    }

    /// If this node's primary has become a replica, follows the new primary of the shard. Replicas only replicate
    /// primaries.
    mutating func leaveReplicaChain() {
        guard let primary = core.myself.replicaOf, let successor = core.nodes[primary].replicaOf, successor != .myself,
            core.nodes[successor].isPrimary
        else { return }
        follow(successor)
    }

    /// Follows a node that has replaced this node, or its primary, while that had no slots. The winner has taken the
    /// slots of a transfer, so no loss of slots reveals the failover. Called at every tick.
    mutating func followSuccessor() {
        guard let successor = core.successor(of: core.myself.replicaOf ?? .myself),
            core.nodes[successor].hasMajorityRules
        else { return }
        follow(successor)
    }

    /// Moves to a primary that has lost all its replicas, if this node is a spare replica. Called at every tick of a
    /// replica.
    mutating func migrateToOrphanedPrimary() {
        guard core.configuration.allowsReplicaMigration, let primary = core.myself.replicaOf else { return }
        let target = replicaMigration.target(
            from: primary,
            in: core.nodes,
            isHealthy: core.health == .ok,
            at: core.now,
            core.configuration
        )
        guard let target else { return }
        core.log(.notice, "Node \(core.nodes[target].id) has lost all its replicas, so this node becomes its replica")
        follow(target)
    }

    /// Makes this node a primary without slots and data, in a new shard.
    package mutating func becomeEmptyPrimary() {
        failover.cancel(&core)
        core.becomePrimary(.myself)
        core.nodes[.myself].shard = .random(using: &core.random)
        core.journal = SlotJournal()
        core.slots.closeAll()
        core.add(.dropAllKeys)
    }

    /// Makes this node a replica of `sender` if both are primaries of the same shard without slots, and `sender` has
    /// the greater epoch. Without slots, only the epoch reveals a failover.
    ///
    /// The shard must be the one in the same heartbeat. That may be older than a packet in which the sender has joined
    /// this shard as a replica.
    mutating func followIfReplacedWithoutSlots(by sender: NodeIndex, from header: BusHeader) {
        // While a cluster forms, a replica can join this shard before this node has taken the slots that it has promised.
        guard core.autopilotRecord.promise == nil else { return }
        guard core.nodes[sender].isPrimary, header.slots.isEmpty, core.myself.isPrimary, core.myself.slots.isEmpty,
            core.nodes[sender].shard == core.myself.shard,
            core.myself.configEpoch < header.configEpoch
        else { return }
        follow(sender)
    }

    /// Ends all offers without a majority, for an administrator's command.
    ///
    /// - Returns: whether any was open.
    @discardableResult mutating func withdrawOffers() -> Bool {
        guard !handOver.offers.isEmpty || core.isYielding else { return false }
        restart.stopYielding(&handOver, &core)
        failover.endManualFailover(&core)
        handOver.withdrawAll(&core)
        return true
    }
}
