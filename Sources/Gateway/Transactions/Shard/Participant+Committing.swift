// The second phase: a participant runs or drops what it has prepared, and frees the keys.

internal import ApusCluster
internal import ApusEngine
internal import ApusKeyspace
internal import ApusProtocol

extension Participant {
    func commit(_ request: Step.Commit) throws(StepError) -> StepAnswer {
        if let readSet, readSet.id == request.id {
            return try commit(readSet)
        }
        let participant = request.writeSet.participant
        let prepared = table.prepared(request.id).flatMap {
            $0.intent.participant == participant ? $0 : nil
        }
        // With the partition of the participant, no one finds an intent gone whose changes are not in the log yet.
        var partitions = prepared?.locks.partitions(of: shard.partitions) ?? .none
        partitions.insert(shard.partitions.partition(ofSlot: participant.slot))
        try lock(partitions)
        let map = try requirePrimary()
        // After this answer, the home forgets its decision.
        if prepared?.heldUnder == nil { try requireDisk() }
        guard let prepared else {
            // The former primary or the file may have brought the intent meanwhile.
            if table.prepared(request.id)?.intent.participant == participant { throw .wait(.busy) }
            return try answerWithoutIntent(request, by: map)
        }
        let completion = try Completion(of: prepared.intent, request.writeSet, session, shard)
        if let reason = shard.postponement(ofAdmitted: completion.ownStatements, writes: prepared.heldUnder == nil) {
            throw .wait(reason)
        }
        guard table.release(request.id, at: shard.now) else { return try answerWithoutIntent(request, by: map) }
        shard.keysDidBecomeFree()
        guard prepared.heldUnder ?? map === map else { return .unknown }
        if prepared.heldUnder == nil {
            log(.release(request.id))
            shard.willCommit(completion.ownStatements)
            shard.holdMessagesOfCommit(isRecovering: !request.isForClient)
        }
        let start = shard.reply.mark
        completion.run(decidedAt: request.time, session, shard)
        // A script has no replies, but its client must learn that its messages are not lost.
        if prepared.intent.effects?.messages.isEmpty != true, !request.isForClient, !shard.reply.hasOverflowed {
            let replies = shard.reply.bytes(since: start).array
            table.keep(replies: replies, showing: completion.readKeys, of: request.id, participant, at: shard.now)
            shard.reply.rewind(to: start)
        }
        // A successor that lacks this commit has the intent, and must make the changes that the client is told of.
        let isEarly =
            request.mayAnswerEarly && request.isForClient && quorumHasIntent(request.id) && shard.isCommitRepeatable
            && !prepared.intent.coversShard
            && completion.ignoresOwnClock(decidedAt: request.time, shard) && map.servesHere(participant.slot)
        assert(!isEarly || prepared.heldUnder == nil, "only a logged intent can run again")
        return isEarly ? .committedEarly : .done
    }

    /// Answers `done` if a `commit` of each transaction would. The answer waits for the write quorum.
    func confirm(_ commits: [Step.EarlyCommit]) throws(StepError) -> StepAnswer {
        // As in `commit`, an intent must not be gone before its changes are in the log.
        var partitions = PartitionSet.none
        for commit in commits { partitions.insert(shard.partitions.partition(ofSlot: commit.participant.slot)) }
        try lock(partitions)
        let map = try requirePrimary()
        try requireDisk()
        let areDone = commits.allSatisfy {
            map.servesHere($0.participant.slot) && table.prepared($0.id)?.intent.participant != $0.participant
        }
        return areDone ? .done : .unknown
    }

    func abort(_ id: TransactionID) throws(StepError) -> StepAnswer {
        if readSet?.id == id { endReadSet() }
        if let open = openAttempt, open.id == id {
            try lock(open.partitions)
            closeAttempt()
        }
        guard let prepared = table.prepared(id) else { return .unknown }
        try lock(prepared.locks.partitions(of: shard.partitions))
        if prepared.heldUnder == nil { try requireLog() }
        guard table.release(id, at: shard.now) else { return .unknown }
        if prepared.heldUnder == nil { log(.release(id)) }
        shard.keysDidBecomeFree()
        return .done
    }

    private func answerWithoutIntent(_ request: Step.Commit, by map: SlotMap) throws(StepError) -> StepAnswer {
        if let replies = table.keptReplies(of: request.id, request.writeSet.participant),
            request.isForClient
        {
            replies.withBytes(shard.reply.append)
            // The keys may have changed since, so the client must not cache them.
            shard.invalidate(table.keysOfKeptReplies(of: request.id, request.writeSet.participant), for: session)
            return .done
        }
        let traits: RequestTraits = request.isAsking ? [.write, .asking] : .write
        switch map.route(
            request.writeSet.participant.slot,
            traits,
            presence: { KeyPresence(distinctCount: 1, missingCount: 1) }
        )
        {
        case .here: return .unknown
        case .ask(let target): if let member = map.member(target) { return .departed([], to: member.id) }
        default: break
        }
        throw .later("its slot is moving")
    }
}
