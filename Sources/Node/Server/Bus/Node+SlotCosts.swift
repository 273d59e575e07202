// Measures the memory and the load of each slot, so that the autopilot can choose the slots to move.

internal import ApusCluster
internal import ApusCommands
internal import ApusConfiguration
internal import ApusCoordination
internal import ApusEngine
internal import ApusKeyspace
internal import ApusProtocol
internal import ApusStorage
internal import ApusSystem
internal import Glibc

extension Node {
    private static let countingSeconds: UInt32 = 3
    /// The memory of a slot with more keys is estimated from this many.
    private static let sampleCount = 100
    /// The steps of a scan for which a partition stays locked.
    private static let scanStepCount = 512

    /// Samples the memory of each slot.
    ///
    /// - Parameter includingLoad: whether to count the CPU time of each slot for some seconds before that.
    func measureSlots(includingLoad: Bool, then report: @escaping @Sendable (SlotCosts) -> Void) {
        _ = lifecycle.start("measuring") { [self] in
            var costs = SlotCosts()
            if includingLoad { costs.time = countTicks() }
            // Each turn is short, so that clients are served between two.
            costs.bytes = stride(from: 0, to: slotCount, by: 32).flatMap { first in
                core.onFirstWorker { executor in
                    (first..<first + 32).map {
                        estimatedByteCount(ofSlot: $0, sampling: Self.sampleCount, on: executor)
                    }
                }
            }
            let placement = core.onFirstWorker { $0.placement }
            for database in placement.databases.numbers where database < core.partitions.databaseCount {
                guard let slot = placement.slot(ofDatabase: database) else { continue }
                costs.bytes[slot] += Double(byteCount(ofDatabase: database, in: slot))
            }
            report(costs)
        }
    }

    /// Visits all keys of a single-shard database. A sample would misjudge one long queue among many small keys.
    private func byteCount(ofDatabase database: Int, in slot: Int) -> Int {
        var progress = (position: UInt64(0), byteCount: 0)
        repeat {
            progress = core.onFirstWorker { [progress] executor in
                var (position, sum) = progress
                executor.withPartitions(.only(executor.core.partitions.partition(ofSlot: slot))) {
                    let keyspace = executor.call.keyspace(ofSlot: slot)
                    for _ in 0..<Self.scanStepCount {
                        position = keyspace.scan(slot: slot, of: database, at: position) {
                            sum += keyspace.memoryUsage(of: $0)
                        }
                        if position == 0 { break }
                    }
                }
                return (position, sum)
            }
        } while progress.position != 0 && !lifecycle.hasEnded
        return progress.byteCount
    }

    private func countTicks() -> [Double] {
        let before = ticksBySlot { $0.executor.slotMeter.setSlotStatistics(isOn: true) }
        for _ in 0..<Self.countingSeconds * 10 where !lifecycle.hasEnded { usleep(100_000) }
        let after = ticksBySlot { $0.executor.slotMeter.setSlotStatistics(isOn: $0.configuration.areSlotStatisticsOn) }
        return zip(before, after).map { max(0, $1 - $0) }
    }

    /// Returns the sums of all workers' counts, which each reads before it calls `next`.
    private func ticksBySlot(then next: @escaping @Sendable (Worker) -> Void) -> [Double] {
        workers.indices.reduce([Double](repeating: 0, count: slotCount)) { sums, index in
            let counts = core.onWorker(index) { executor in
                defer { next(executor.worker) }
                return (0..<slotCount).map { Double(executor.slotMeter.counts(ofSlot: $0).ticks) }
            }
            return zip(sums, counts).map(+)
        }
    }

}

private func estimatedByteCount(ofSlot slot: Int, sampling limit: Int, on executor: Executor) -> Double {
    guard executor.slotMap?.isMine(slot) == true else { return 0 }
    var total = 0.0
    executor.withPartitions(.only(executor.core.partitions.partition(ofSlot: slot))) {
        let keyspace = executor.call.keyspace(ofSlot: slot)
        for database in keyspace.usedDatabases where executor.placement.slot(ofDatabase: database) == nil {
            var (bytes, count) = (0, 0)
            keyspace.forEachKey(inSlot: slot, of: database) { entry in
                (bytes, count) = (bytes + keyspace.memoryUsage(of: entry), count + 1)
                return count < limit
            }
            total += Double(bytes) * Double(keyspace.count(inSlot: slot, of: database)) / Double(max(1, count))
        }
    }
    return total
}
