// Measures the memory and the load of the node, and of each slot, for the autopilot.

internal import ApusCluster
internal import ApusCommands
internal import ApusConfiguration
internal import ApusEngine
internal import ApusKeyspace
internal import ApusProtocol
internal import Glibc
internal import Synchronization

/// Thread: the cluster's.
struct UsageMeter {
    /// The CPU time of the process, sampled each second.
    private var load = Rate()
    private var sampledAt: Int64?

    mutating func usage(of node: Node, at milliseconds: Int64) -> NodeUsage {
        if sampledAt.map({ milliseconds - $0 >= 1000 }) ?? true {
            sampledAt = milliseconds
            let time = ProcessorTime(of: .process)
            load.note(Int64((time.systemSeconds + time.userSeconds) * 1000), at: milliseconds)
            node.core.post(.perform { $0.renewFigures() }, to: 0)
        }
        var usage = NodeUsage()
        let memory = node.core.figures.total.memory
        usage.dataBytes = max(0, memory.usedBytes - memory.tableBytes)
        usage.freeBytes = node.core.memory.room == .max ? nil : max(0, node.core.memory.room)
        usage.load = Int(load.perSecond)
        usage.isMigrating = node.slotMigrations.all.contains { $0.source != nil && !$0.current.isFinal }
        return usage
    }
}

extension Executor {
    fileprivate func renewFigures() {
        for partition in 0..<core.partitions.count {
            withPartitions(.only(partition)) { publishFigures(of: .only(partition)) }
        }
    }
}

extension Node {
    private static let countingSeconds: UInt32 = 3
    /// The memory of a slot with more keys is estimated from this many.
    private static let sampleCount = 100

    /// Counts the CPU time of each slot for some seconds, and then samples its memory.
    func measureSlots(then report: @escaping @Sendable (SlotCosts) -> Void) {
        _ = lifecycle.start("measuring") { [self] in
            let before = ticksBySlot { $0.executor.setSlotStatistics(isOn: true) }
            for _ in 0..<Self.countingSeconds * 10 where !lifecycle.hasEnded { usleep(100_000) }
            let after = ticksBySlot { $0.executor.setSlotStatistics(isOn: $0.configuration.areSlotStatisticsOn) }
            var costs = SlotCosts()
            costs.time = zip(before, after).map { max(0, $1 - $0) }
            // Each turn is short, so that clients are served between two.
            costs.bytes = stride(from: 0, to: slotCount, by: 32).flatMap { first in
                ask(worker: 0) { worker in
                    (first..<first + 32).map { worker.executor.byteCount(ofSlot: $0, sampling: Self.sampleCount) }
                }
            }
            report(costs)
        }
    }

    /// Returns the sums of all workers' counts, which each reads before it calls `next`.
    private func ticksBySlot(then next: @escaping @Sendable (Worker) -> Void) -> [Double] {
        workers.indices.reduce([Double](repeating: 0, count: slotCount)) { sums, index in
            let counts = ask(worker: index) { worker in
                defer { next(worker) }
                return (0..<slotCount).map { Double(worker.executor.counts(ofSlot: $0).ticks) }
            }
            return zip(sums, counts).map(+)
        }
    }

    private func ask(worker index: Int, _ body: @escaping @Sendable (Worker) -> [Double]) -> [Double] {
        let result = Mutex<[Double]>([])
        let isDone = Semaphore()
        core.post(
            .perform { executor in
                let values = body(executor.worker)
                result.withLock { $0 = values }
                isDone.signal()
            },
            to: index
        )
        isDone.wait()
        return result.withLock { $0 }
    }
}

extension Executor {
    fileprivate func byteCount(ofSlot slot: Int, sampling limit: Int) -> Double {
        guard slotMap?.isMine(slot) == true else { return 0 }
        var total = 0.0
        withPartitions(.only(core.partitions.partition(ofSlot: slot))) {
            let keyspace = call.keyspace(ofSlot: slot)
            for database in keyspace.usedDatabases {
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
}
