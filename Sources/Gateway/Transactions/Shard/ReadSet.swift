// Optimistic reads: `prepare` only watches the keys, and `commit` reads them if none has changed.

internal import ApusCluster
internal import ApusCommands
internal import ApusEngine
internal import ApusKeyspace

struct ReadSet {
    let id: TransactionID
    fileprivate let work: ShardWork
    fileprivate let watch: Watch
    fileprivate let map: SlotMap
}

extension Participant {
    func beginReadSet(_ work: ShardWork, as id: TransactionID, under map: SlotMap) throws(StepError) {
        assert(readSet == nil)
        try waitForLocks(of: work)
        readSet = ReadSet(id: id, work: work, watch: shard.watch(work.keys), map: map)
    }

    func endReadSet() { if let readSet = readSet.take() { shard.unwatch(readSet.watch) } }

    func commit(_ readSet: ReadSet) throws(StepError) -> StepAnswer {
        var isOwner: Bool { shard.authorityRefusal == nil && shard.slotMap === readSet.map }
        try lock(readSet.work.partitions)
        if isOwner {
            _ = try admit(readSet.work)
            try waitForLocks(of: readSet.work)
        }
        let isIntact = isOwner && shard.isIntact(readSet.watch)
        endReadSet()
        guard isIntact else { return .unknown }
        shard.run(readSet.work.statements, for: session)
        return .done
    }
}
