// Measures the memory and the load of the node for the autopilot.

internal import ApusCluster
internal import ApusColdValues
internal import ApusCoordination
internal import ApusEngine
internal import ApusKeyspace
internal import ApusSystem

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
            node.core.post(.perform { renewFigures(on: $0) }, to: 0)
        }
        var usage = NodeUsage()
        let memory = node.core.figures.total.memory
        usage.dataBytes = max(0, memory.usedBytes - memory.tableBytes) + node.coldStorage.savedBytes
        usage.freeBytes = node.core.memory.roomForMoves.map { max(0, $0) }
        usage.load = Int(load.perSecond)
        usage.isMigrating = node.slotMigrations.all.contains { $0.source != nil && !$0.current.isFinal }
        usage.refusesWrites = node.core.conditions.current.writeRefusal != nil
        return usage
    }
}

private func renewFigures(on executor: Executor) {
    for partition in 0..<executor.core.partitions.count {
        executor.withPartitions(.only(partition)) { executor.core.figures.renew(.only(partition), on: executor) }
    }
}
