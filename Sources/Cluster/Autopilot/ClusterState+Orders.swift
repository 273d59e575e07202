// The work of each member: it reports to the coordinator, and carries out an order if that is safe in its own view.

extension ClusterState {
    var report: Report {
        let record = autopilot.record
        let facts: [(Report.Flags, Bool)] = [
            (.isOn, configuration.autopilot.isOn), (.isBusy, isBusy), (.isDraining, record.isDraining),
            (.isGrowing, record.isGrowing),
            (.isInStep, isInStep), (.holdsKeys, keyReport.holdsKeys), (.hasLeft, record.hasLeft),
            (.cannotServe, health != .ok || autopilot.usage.refusesWrites),
            (.awaitsCopy, isYielding ? obstacle != nil : !lateCopies.isEmpty),
            (.lacksCopy, myself.isReplica && !position.hasData), (.hasShed, autopilot.hasShed(at: now)),
            (.cannotShed, autopilot.failedToShedAt.isAfter(now - .seconds(3600))),
            (.hasOpenSlots, myself.isPrimary && !(slots.migrating.isEmpty && slots.importing.isEmpty)),
        ]
        return Report(
            flags: Report.Flags(facts.filter(\.1).map(\.0)),
            role: role(of: .myself),
            pause: record.pause,
            usage: autopilot.usage,
            leastRoom: autopilot.misfit.flatMap { now - $0.time < .seconds(30) ? $0.room : nil } ?? 0
        )
    }

    var isBusy: Bool {
        autopilot.task != nil || autopilot.record.promise != nil || autopilot.usage.isMigrating || manualFailover != nil
            || !offers.isEmpty || !imports.isEmpty || isYielding || replication.isLoadingFiles
    }

    /// - Parameter link: the link of the coordinator; nil if that is this node.
    mutating func carryOut(_ order: Order, on link: LinkID?) {
        guard !isBusy, !autopilot.record.pause.isPaused, lateCopies.isEmpty else { return }
        switch order {
        case .follow(let primary):
            guard let own = myself.replicaOf, !nodes[own].slots.isEmpty else { return changePrimary(to: primary) }
            autopilot.task = .departing(to: primary, since: now, offset: nil)
            if configuration.replicaWriteQuorum > 0 { add(.limitConfirmations(to: replicationOffset)) }
        case .takeOver:
            guard myself.isReplica, let primary = myself.replicaOf, nodes[primary].outbound != nil else { return }
            startAgreedFailover(from: primary, startedBy: "The autopilot")
        case .move(let moved, let target, let room):
            autopilot.hasGivenSlots = true
            guard let room else { return export(moved, to: target) }
            autopilot.task = .sizing(moved, for: target, room: room, since: now)
            add(.sizeSlots)
        case .shed(let target, let shedding):
            autopilot.task = .measuring(for: target, shedding, since: now)
            add(.measureSlots)
        case .leave:
            guard autopilot.record.isDraining, myself.isPrimary, myself.slots.isEmpty, !keyReport.holdsKeys, !isVoter,
                let link
            else { return }
            changeRecord { $0.hasLeft = true }
            send(.farewell, on: link)
        }
    }

    /// Called at every tick.
    mutating func advanceTask() {
        switch autopilot.task {
        case nil: if autopilot.record.hasLeft, autopilot.record.isDraining { autopilot.task = .leaving(since: now) }
        case .leaving(let start):
            guard now - start >= .milliseconds(200) else { return }
            log(.notice, "This node is drained, and leaves the cluster")
            try? reset(hard: true, hasKeys: keyReport.holdsKeys || !myself.slots.isEmpty, at: now)
            autopilot.task = nil
            changeRecord { ($0.hasLeft, $0.isDraining) = (true, false) }
        case .measuring(_, _, let start), .sizing(_, _, _, let start):
            if now - start > .seconds(120) { autopilot.task = nil }
        case .departing(let target, let start, let offset): advanceDeparture(to: target, since: start, offset: offset)
        }
    }

    /// Applies the result of `measureSlots` or `sizeSlots`.
    mutating func continueMove(with costs: SlotCosts) {
        let task = autopilot.task
        switch task {
        case .measuring, .sizing: autopilot.task = nil
        default: return
        }
        guard !isBusy, !autopilot.record.pause.isPaused, !myself.slots.isEmpty else { return }
        if case .measuring(let target, let shedding, _) = task { shed(shedding, to: target, by: costs) }
        guard case .sizing(let planned, let target, let room, _) = task else { return }
        let fitting = costs.slots(fitting: room, preferring: planned, among: myself.slots)
        autopilot.misfit = fitting.isEmpty ? (costs.leastRoom(among: myself.slots), now) : nil
        if !fitting.isEmpty { export(fitting, to: target) }
    }

    private mutating func shed(_ shedding: Shedding, to target: NodeID, by costs: SlotCosts) {
        let chosen = shedding.choose(among: myself.slots, by: costs)
        guard !chosen.isEmpty else {
            autopilot.failedToShedAt = now
            let heaviest =
                myself.slots.max { (costs.time[$0], costs.bytes[$0]) < (costs.time[$1], costs.bytes[$1]) } ?? 0
            return announce(
                "Keep the slots of \(address(of: .myself)).",
                because: "No move would help; the busiest slot is \(heaviest)."
            )
        }
        autopilot.shedAt = now
        export(chosen, to: target)
    }

    private mutating func export(_ moved: SlotSet, to target: NodeID) {
        let bounds = moved.ranges.flatMap { ["\($0.lowerBound)", "\($0.upperBound - 1)"] }
        do {
            guard nodes[try node(named: "\(target)")].isPrimary else { throw ClusterError.targetNotPrimary }
            for request in try exportRequests(["SLOTSRANGE"] + bounds + ["NODE", "\(target)"], moving: SlotSet()) {
                add(.export(request))
            }
            autopilot.usage.isMigrating = true
        } catch {
            log(.notice, "Autopilot: the slots \(moved) cannot move: \((error as? ClusterError)?.text ?? "")")
        }
    }

    // MARK: Leaving a shard

    /// A write may have been acknowledged because this replica had it. So the replica first stops confirming, and then
    /// waits until the primary has shown that it lives, and a quorum of the others has as much as it has confirmed.
    private mutating func advanceDeparture(to target: NodeID?, since start: Instant, offset known: UInt64?) {
        guard let primary = myself.replicaOf, !nodes[primary].isFailed, now - start < .seconds(5) else {
            return endDeparture()
        }
        let others = nodes.replicas(of: primary).filter { $0 != .myself }
        for index in others + [primary] where nodes[index].pingSent == nil {
            if let link = nodes[index].outbound { sendHeartbeat(.ping, on: link, withGossip: false) }
        }
        // The limit has reached the server by the first tick, and the offset that it has confirmed by the second.
        guard now - start >= .milliseconds(100) else { return }
        let offset = known ?? replicationOffset
        autopilot.task = .departing(to: target, since: start, offset: offset)
        func hasAnswered(_ index: NodeIndex) -> Bool { nodes[index].bytesReceived.isAfter(start) }
        guard hasAnswered(primary), !nodes[primary].yields,
            others.count(where: { hasAnswered($0) && nodes[$0].replicationOffset >= offset })
                >= configuration.replicaWriteQuorum
        else { return }
        changePrimary(to: target)
        endDeparture()
    }

    private mutating func endDeparture() {
        autopilot.task = nil
        add(.limitConfirmations(to: nil))
    }

    private mutating func changePrimary(to target: NodeID?) {
        guard let target else {
            guard myself.isReplica else { return }
            becomeEmptyPrimary()
            return (deferred.durableSave, deferred.pongBroadcast) = (true, true)
        }
        do { try replicate("\(target)", hasKeys: keyReport.holdsKeys, at: now) } catch {
            log(.notice, "Autopilot: this node cannot become a replica of node \(target): \(error.text)")
        }
    }
}
