// The first phase: a participant checks its subtransaction, locks its keys, and votes.

internal import ApusCluster
internal import ApusCommands
internal import ApusEngine
internal import ApusKeyspace
internal import ApusProtocol

extension Participant {
    func prepare(_ request: Step.Prepare) throws(StepError) -> StepAnswer {
        endReadSet()
        let work = try ShardWork(request.subtransaction, isHome: request.isHome, session, shard)
        // An intent is a write, and the home may change any key that it gets.
        let map = try admit(work, adding: request.mode == .durable ? .write : [])
        // These look-ups remove expired keys, which the locks would keep.
        try checkWatches(of: request.subtransaction)
        let transfers = request.isHome ? [] : request.subtransaction.transfers
        try requirePortable(transfers.map(\.key))
        var vote = StepAnswer.Vote()
        for transfer in transfers {
            let byteCount = shard.withKeyEntry(transfer.key) { $1.memoryUsage(of: $0) }
            if transfer.need == .value { vote.byteCount += byteCount ?? 0 }
        }
        guard vote.byteCount <= request.copyByteLimit else { return .tooLarge }
        if request.mode == .optimistic {
            try beginReadSet(work, as: request.id, under: map)
        } else {
            try hold(work, for: request, under: map)
        }
        vote.transfers = transfers.map(fill)
        vote.isOutOfMemory = !transfers.isEmpty && shard.isOutOfMemory
        for key in request.subtransaction.isWatched ? session.watchedKeys : [] {
            let expiry = shard.withKeyEntry(key) { entry, _ in entry.expiry ?? .max }
            vote.validUntil = min(vote.validUntil, expiry ?? .max)
        }
        return .vote(vote)
    }

    private func hold(_ work: ShardWork, for request: Step.Prepare, under map: SlotMap)
        throws(StepError)
    {
        let intent = Intent(request, keys: work.keys, time: shard.unixTime, version: session.version)
        let isLogged = request.mode == .durable
        let prepared = PreparedTransaction(
            intent,
            work.locks,
            heldUnder: isLogged ? nil : map,
            at: shard.now,
            timeoutMilliseconds: request.timeoutMilliseconds
        )
        try require(table.prepare(prepared, for: session.sessionAddress, waits: request.waits), waits: request.waits)
        attempt = request.id
        if isLogged { log(intent: intent) }
        shard.confirmConditions()
    }

    func byteCount(of keys: [KeyName]) -> Int {
        keys.reduce(0) { sum, name in sum + (shard.withKeyEntry(name) { $1.memoryUsage(of: $0) } ?? 0) }
    }

    /// Refuses to copy what an older member cannot hold. Such keys exist if a node has gone back to its version too early.
    func requirePortable(_ keys: @autoclosure () -> [KeyName]) throws(StepError) {
        guard shard.hasOlderMember,
            keys().contains(where: {
                shard.withKeyEntry($0) { entry, _ in entry.isBlessed || entry.isVolatileSet } == true
            })
        else { return }
        throw .answer(
            .refused("ERR All nodes need Apus 1.3 to copy blessed keys or expiring set members between shards")
        )
    }

    func fill(_ transfer: KeyTransfer) -> KeyTransfer {
        var transfer = transfer
        shard.track(transfer.key, for: session)
        transfer.content =
            shard.withEntry(transfer.key, isUse: transfer.need == .value) { entry, keyspace -> KeyContent? in
                switch transfer.need {
                case .value: return KeyContent(of: entry, in: keyspace)
                case .setToFill where entry.isVolatileSet:
                    return .standInForVolatileSet(in: keyspace)
                case .listToFill where entry.type == .list, .setToFill where entry.type == .set: return nil
                case .sortedSetToFill where entry.type == .sortedSet: return nil
                default: return KeyContent(payload: [], expiry: entry.expiry, isBlessed: entry.isBlessed)
                }
            } ?? nil
        return transfer
    }
}
