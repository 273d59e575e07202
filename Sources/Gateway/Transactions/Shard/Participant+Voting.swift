// Ends the calls of a script across shards: a shard drops its drafts, and prepares or commits their effects.

internal import ApusCluster
internal import ApusCommands
internal import ApusEngine
internal import ApusKeyspace
internal import ApusProtocol

extension Participant {
    func vote(as participant: ParticipantID, homeSlot: Int?, _ step: TentativeStep) throws(StepError) -> StepAnswer {
        let open = try requireAttempt(of: step)
        let hasEffects = open.hasChanges || open.hasMessages
        _ = try admitEnd(of: open, step, writes: hasEffects && homeSlot != nil)
        closeAttempt()
        guard hasEffects else {
            shard.keep(open.drafts.accesses)
            table.release(step.id, at: shard.now)
            shard.keysDidBecomeFree()
            return .done
        }
        let intent = Intent(of: open, as: participant, homeSlot: homeSlot ?? 0, time: step.time / 1000)
        table.convert(to: intent, isLogged: homeSlot != nil)
        if homeSlot != nil { log(intent: intent) }
        return .done
    }

    func decide(in term: HomeTerm?, for participants: [ParticipantID], _ step: TentativeStep) throws(StepError)
        -> StepAnswer
    {
        let open = try requireAttempt(of: step)
        let (map, changes) = try admitEnd(of: open, step, writes: open.hasChanges || term != nil)
        if let term, let refusal = table.beginDecision(step.id, in: term, under: map, at: shard.now) { return refusal }
        closeAttempt()
        table.release(step.id, at: shard.now)
        shard.keysDidBecomeFree()
        let time = step.time / 1000
        if open.hasChanges || term != nil { shard.holdMessagesOfCommit() }
        shard.commit(open.effects, as: changes, at: time)
        let writeSets = participants.map(CommitDecision.WriteSet.init)
        let decision = CommitDecision(step.id, homeSlot: term?.homeSlot ?? 0, time: time, writeSets: writeSets)
        if term != nil { keep(decision) }
        return .decided(decision)
    }

    /// Locks the partitions of an attempt, and checks that this node can still commit it. Returns its changes.
    private func admitEnd(of open: OpenAttempt, _ step: TentativeStep, writes: Bool) throws(StepError)
        -> (map: SlotMap, changes: [Statement])
    {
        let map = try admit(ShardWork(locking: open.partitions), adding: writes ? .write : .readonly)
        // The time of the script would be older than this wait.
        if hasWaitedForPause || table.isOverdue(step.id, at: shard.now) { throw .answer(.unknown) }
        try extendLocks(by: LockSet(), step, under: map)
        let changes = try shard.find(open.effects.changes.map(\.command), for: session)
        if let reason = shard.postponement(ofAdmitted: changes, writes: writes) { throw .wait(reason) }
        return (map, changes)
    }
}
