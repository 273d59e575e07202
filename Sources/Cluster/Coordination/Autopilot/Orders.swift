// The work of each member: it reports to the coordinator, and carries out an order if that is safe in its own view.

internal import ApusCluster
internal import ApusProtocol

struct Orders: Sendable {
    /// An order that takes time.
    private enum Task: Sendable {
        /// This replica leaves its shard when the others have all that it has confirmed, which is at most `offset`.
        case departing(to: NodeID?, since: Instant, offset: UInt64?)
        case measuring(for: NodeID, Shedding, since: Instant)
        /// This node measures the memory of its slots, to move some that fit into their target.
        case sizing(SlotSet, for: NodeID, room: Int, since: Instant)
        /// This node says farewell until the members have forgotten it, and then resets itself. It gives up on silent
        /// members after a number of ticks, which unlike time do not pass while the process is suspended.
        case leaving(ticksLeft: Int)
    }

    private var usage = NodeUsage()
    private var task: Task?
    private var shedAt: Instant?
    private var failedToShedAt: Instant?
    /// The room that the smallest slot needed, when no slot fitted into the target of a move.
    private var misfit: (room: Int, time: Instant)?
    /// The number of shards at the last tick.
    private var ownerCount = 0
    /// Whether this node was ordered to move slots, and has not compared the rest with its share yet.
    private var hasGivenSlots = false
    /// Whether the archive still lacks log of this node, which therefore must not leave.
    private var isArchivePending = false
    /// Whether the gateway of this node may still have clients.
    private var hasClients = false

    mutating func noteClients(areLeft: Bool) { hasClients = areLeft }

    mutating func noteArchive(isPending: Bool) { isArchivePending = isPending }

    mutating func noteUsage(_ usage: NodeUsage) { self.usage = usage }

    private func hasShed(_ core: ClusterCore) -> Bool { shedAt.isAfter(core.now - .seconds(24 * 3600)) }

    mutating func updateRecord(_ state: inout ClusterState) {
        let record = state.core.autopilotRecord
        if record.hasLeft, !record.isDraining, state.core.hasOtherMembers, !state.core.isUnformed {
            state.core.changeRecord { $0.hasLeft = false }
        }
        let ownerCount = state.nodes.indices.count { !state.nodes[$0].slots.isEmpty }
        // The slots of a dissolved shard may have gone to the others while this one lacked its replicas.
        let mayLackShare = ownerCount < exchange(&self.ownerCount, with: ownerCount) && !hasShed(state.core)
        // A shard that was being dissolved may stay after all.
        let hasShrunk = !isBusy(state) && exchange(&hasGivenSlots, with: false)
        guard record.isGrowing || mayLackShare || hasShrunk || state.myself.slots.isEmpty else { return }
        let isGrowing = state.myself.isPrimary && state.myself.slots.count < slotCount / max(1, ownerCount)
        state.core.changeRecord { $0.isGrowing = isGrowing }
    }

    func report(_ state: ClusterState) -> Report {
        let record = state.core.autopilotRecord
        let hasOpenSlots = !state.core.slots.migrating.isEmpty || !state.core.slots.importing.isEmpty
        let facts: [(Report.Flags, Bool)] = [
            (.isOn, state.configuration.autopilot.isOn), (.isBusy, isBusy(state)), (.isDraining, record.isDraining),
            (.isGrowing, record.isGrowing),
            (.isInStep, state.core.isInStep), (.hasLeft, record.hasLeft),
            (.holdsKeys, state.core.holdsKeys || state.core.barsFormation),
            (.cannotServe, state.core.health != .ok || usage.refusesWrites),
            (.awaitsCopy, state.awaitsCopy),
            (.lacksCopy, state.myself.isReplica && !state.core.hasData), (.hasShed, hasShed(state.core)),
            (.cannotShed, failedToShedAt.isAfter(state.core.now - .seconds(3600))),
            (.hasOpenSlots, state.myself.isPrimary && hasOpenSlots),
        ]
        return Report(
            flags: Report.Flags(facts.filter(\.1).map(\.0)),
            role: state.core.role(of: .myself),
            pause: record.pause,
            usage: usage,
            leastRoom: misfit.flatMap { state.core.now - $0.time < .seconds(30) ? $0.room : nil } ?? 0
        )
    }

    private func isBusy(_ state: ClusterState) -> Bool {
        task != nil || state.core.autopilotRecord.promise != nil || usage.isMigrating || state.isChangingSlotsOrRole
    }

    /// - Parameter link: the link of the coordinator; nil if that is this node.
    mutating func carryOut(_ order: Order, on link: LinkID?, _ state: inout ClusterState) {
        guard !isBusy(state), !state.core.autopilotRecord.pause.isPaused, !state.hasLateCopies else { return }
        switch order {
        case .follow(let primary):
            guard let own = state.myself.replicaOf, !state.nodes[own].slots.isEmpty else {
                return changePrimary(to: primary, &state)
            }
            task = .departing(to: primary, since: state.core.now, offset: nil)
            if state.configuration.replicaWriteQuorum > 0 {
                state.core.add(.limitConfirmations(to: state.core.replicationOffset))
            }
        case .takeOver:
            guard state.myself.isReplica, let primary = state.myself.replicaOf, state.nodes[primary].outbound != nil
            else { return }
            state.startAgreedFailover(from: primary, startedBy: "The autopilot")
        case .move(let moved, let target, let room):
            hasGivenSlots = true
            guard let room else { return export(moved, to: target, &state) }
            task = .sizing(moved, for: target, room: room, since: state.core.now)
            state.core.add(.sizeSlots)
        case .shed(let target, let shedding):
            task = .measuring(for: target, shedding, since: state.core.now)
            state.core.add(.measureSlots)
        case .leave:
            guard state.core.autopilotRecord.isDraining, state.myself.isPrimary, state.myself.slots.isEmpty,
                !state.core.holdsKeys, !state.core.isVoter, !isArchivePending, !hasClients,
                let link
            else { return }
            state.core.changeRecord { $0.hasLeft = true }
            state.core.send(.farewell, on: link)
        }
    }

    /// Called at every tick. Returns whether the node has reset itself.
    mutating func advanceTask(_ state: inout ClusterState) -> Bool {
        switch task {
        case nil:
            if state.core.autopilotRecord.hasLeft, state.core.autopilotRecord.isDraining {
                let patience = max(.seconds(5), state.core.nodeTimeout * 2)
                task = .leaving(ticksLeft: Int(patience / ClusterState.tickInterval))
            }
        case .leaving(let ticksLeft) where ticksLeft > 0 && !state.isForgotten:
            task = .leaving(ticksLeft: ticksLeft - 1)
            // The first farewell is lost if its link breaks, or if this node or the coordinator crashes. Any member can act.
            let members = state.core.workingMembers.filter { $0 != .myself }
            if let member = members.randomElement(using: &state.core.random) { state.core.send(.farewell, to: member) }
        case .leaving:
            state.core.log(.notice, "This node is drained, and leaves the cluster")
            let hasKeys = state.core.holdsKeys || !state.myself.slots.isEmpty
            let hasReset = (try? state.reset(hard: true, hasKeys: hasKeys, at: state.core.now)) != nil
            task = nil
            state.core.changeRecord {
                $0.hasLeft = true
                $0.isDraining = false
            }
            return hasReset
        case .measuring(_, _, let start), .sizing(_, _, _, let start):
            if state.core.now - start > .seconds(120) { task = nil }
        case .departing(let target, let start, let offset):
            advanceDeparture(to: target, since: start, offset: offset, &state)
        }
        return false
    }

    /// Applies the result of `measureSlots` or `sizeSlots`.
    mutating func continueMove(with costs: SlotCosts, _ state: inout ClusterState) {
        let task = self.task
        switch task {
        case .measuring, .sizing: self.task = nil
        default: return
        }
        guard !isBusy(state), !state.core.autopilotRecord.pause.isPaused, !state.myself.slots.isEmpty else { return }
        if case .measuring(let target, let shedding, _) = task { shed(shedding, to: target, by: costs, &state) }
        guard case .sizing(let planned, let target, let room, _) = task else { return }
        let fitting = costs.slots(fitting: room, preferring: planned, among: state.myself.slots)
        misfit = fitting.isEmpty ? (costs.leastRoom(among: state.myself.slots), state.core.now) : nil
        if !fitting.isEmpty { export(fitting, to: target, &state) }
    }

    private mutating func shed(
        _ shedding: Shedding,
        to target: NodeID,
        by costs: SlotCosts,
        _ state: inout ClusterState
    ) {
        let chosen = shedding.choose(among: state.myself.slots, by: costs)
        guard !chosen.isEmpty else {
            failedToShedAt = state.core.now
            let heaviest =
                state.myself.slots.max { (costs.time[$0], costs.bytes[$0]) < (costs.time[$1], costs.bytes[$1]) } ?? 0
            return state.core.announce(
                "Keep the slots of \(state.core.address(of: .myself)).",
                because: "No move would help; the busiest slot is \(heaviest)."
            )
        }
        shedAt = state.core.now
        export(chosen, to: target, &state)
    }

    private mutating func export(_ moved: SlotSet, to target: NodeID, _ state: inout ClusterState) {
        let bounds = moved.ranges.flatMap { ["\($0.lowerBound)", "\($0.upperBound - 1)"] }
        do {
            guard state.nodes[try state.core.node(named: "\(target)")].isPrimary else {
                throw ClusterError.targetNotPrimary
            }
            for request in try state.exportRequests(["SLOTSRANGE"] + bounds + ["NODE", "\(target)"], moving: SlotSet())
            {
                state.core.add(.export(request))
            }
            usage.isMigrating = true
        } catch {
            state.core.log(
                .notice,
                "Autopilot: the slots \(moved) cannot move: \((error as? ClusterError)?.text ?? "")"
            )
        }
    }

    /// Ends the task, because the node is reset.
    mutating func cancelTask(_ core: inout ClusterCore) { if case .departing = task { endDeparture(&core) } }

    // MARK: Leaving a shard

    /// A write may have been acknowledged because this replica had it. So the replica first stops confirming, and then
    /// waits until the primary has shown that it lives, and a quorum of the others has as much as it has confirmed.
    private mutating func advanceDeparture(
        to target: NodeID?,
        since start: Instant,
        offset known: UInt64?,
        _ state: inout ClusterState
    ) {
        guard let primary = state.myself.replicaOf, !state.nodes[primary].isFailed, state.core.now - start < .seconds(5)
        else { return endDeparture(&state.core) }
        let others = state.nodes.replicas(of: primary).filter { $0 != .myself }
        for index in others + [primary] where state.nodes[index].pingSent == nil {
            if let link = state.nodes[index].outbound { state.core.sendShortPing(on: link) }
        }
        // The limit has reached the server by the first tick, and the offset that it has confirmed by the second.
        guard state.core.now - start >= ClusterState.tickInterval else { return }
        let offset = known ?? state.core.replicationOffset
        task = .departing(to: target, since: start, offset: offset)
        func hasAnswered(_ index: NodeIndex) -> Bool { state.nodes[index].bytesReceived.isAfter(start) }
        guard hasAnswered(primary), !state.nodes[primary].yields,
            others.count(where: { hasAnswered($0) && state.nodes[$0].replicationOffset >= offset })
                >= state.configuration.replicaWriteQuorum
        else { return }
        changePrimary(to: target, &state)
        endDeparture(&state.core)
    }

    private mutating func endDeparture(_ core: inout ClusterCore) {
        task = nil
        core.add(.limitConfirmations(to: nil))
    }

    private func changePrimary(to target: NodeID?, _ state: inout ClusterState) {
        guard let target else {
            guard state.myself.isReplica else { return }
            state.becomeEmptyPrimary()
            return state.core.schedule([.durableSave, .pongBroadcast])
        }
        do { try state.replicate("\(target)", hasKeys: state.core.holdsKeys, at: state.core.now) } catch {
            state.core.log(.notice, "Autopilot: this node cannot become a replica of node \(target): \(error.text)")
        }
    }
}
