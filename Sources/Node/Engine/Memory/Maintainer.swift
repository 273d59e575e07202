// Maintains a partition between commands: expires keys, resizes tables, frees removed values, and defragments.
//
// The work is done in slices. A slice locks the partition for at most 50 µs, so commands hardly wait for it. It repeats
// a small step, and reads the clock after each one.

internal import ApusCommands
internal import ApusKeyspace

/// How a slice of maintenance has ended.
public enum MaintenanceResult {
    case done
    /// The time was over, and more work is left.
    case unfinished
    /// Another worker has locked the partition.
    case busy
}

/// Thread: the worker's.
public final class Maintainer {
    @safe private unowned(unsafe) let executor: Executor
    private let core: Core
    private let call: Call
    private var maintenance = Maintenance()

    init(_ executor: Executor) {
        self.executor = executor
        core = executor.core
        call = executor.call
    }

    /// The times for which the slices of maintenance have locked a partition.
    public var maintenanceSlices: LatencyDistribution { maintenance.sliceDurations }
    /// How often active expiry has run out of time before it was done.
    public var unfinishedExpiryCount: Int { maintenance.unfinishedExpiryCount }

    func resetStatistics() { maintenance.resetStatistics() }

    // Each of these budgets takes a few microseconds.
    private static let expiredBuckets = 2
    private static let expiredFields = 16
    private static let movedEntries = 8
    private static let freedBlocks = 32
    private static let examinedBlocks = 8

    /// The number of slices that look for expired keys. A slice that finds few ends after one step.
    private static let samplingSlices = 16
    /// No step begins if it would probably end later than this. The margin is for page faults and system calls.
    private static let sliceMicroseconds: Int64 = 15

    /// Returns whether `maintain` may find work. It locks the partition only once, so an idle node pays little.
    public func needsMaintenance(_ partition: Int) -> Bool {
        guard !executor.settings.hasColdValues, !executor.tracker.remembersTooManyKeys else { return true }
        var hasWork = true
        _ = executor.tryWithPartitions(.only(partition)) {
            let keyspace = call.keyspace(ofSlot: partition)
            if core.isClusterEnabled { core.occupancy.note(partition, hasKeys: keyspace.totalCount > 0) }
            hasWork =
                keyspace.hasWorkForSlices || keyspace.collectReturnedBlocks(atMost: Self.freedBlocks)
                || keyspace.releaseMemory(budget: 1)
        }
        return hasWork
    }

    /// Does a slice of each kind of work, except for defragmentation.
    ///
    /// - Parameters:
    ///   - expiredPercent: the tolerated percentage of expired keys among all keys with an expiry.
    ///   - resizesTables: whether tables are resized here, and not only by commands.
    public func maintain(_ partition: Int, tolerating expiredPercent: Int, resizesTables: Bool) -> MaintenanceResult {
        var result = MaintenanceResult.done
        func run(_ step: (Keyspace) -> Bool) {
            guard result != .busy else { return }
            let ending = slice(of: partition, step)
            if ending != .done { result = ending }
        }
        for _ in 0..<Self.samplingSlices where result == .done {
            run { !executor.delaysExpiry && $0.expireSlice(budget: Self.expiredBuckets, tolerating: expiredPercent) }
        }
        if result == .unfinished { maintenance.noteUnfinishedExpiry() }
        run { !executor.delaysExpiry && $0.expireFieldsSlice(budget: Self.expiredFields) }
        if resizesTables { run { $0.rehashSlice(budget: Self.movedEntries) } }
        run { $0.collectGarbage(budget: Self.freedBlocks) }
        if executor.settings.hasColdValues {
            run(executor.cooler.maintain)
            var hasBacklog = false
            run { keyspace in
                keyspace.countNeverColdValues()
                hasBacklog = keyspace.hasBacklogOfDueHashes
                return false
            }
            if hasBacklog, result == .done { result = .unfinished }
        }
        run { $0.collectReturnedBlocks(atMost: Self.freedBlocks) }
        run { keyspace in
            if core.isClusterEnabled { core.occupancy.note(partition, hasKeys: keyspace.totalCount > 0) }
            return keyspace.releaseMemory(budget: 1)
        }
        if executor.tracker.remembersTooManyKeys, result != .busy {
            _ = executor.tryWithPartitions(.only(partition)) { executor.tracker.limitTracking(in: partition) }
        }
        return result
    }

    /// Lets maintenance return free memory to the kernel, as far as none was needed since the last call. The first
    /// worker also does this for the partitions of long commands.
    public func noteIdleMemory(of partitions: [Int]) {
        for partition in partitions {
            _ = executor.tryWithPartitions(.only(partition)) { call.keyspace(ofSlot: partition).noteIdleMemory() }
        }
        if executor.index == 0 { core.forEachIdleWorkspace { $0.noteIdleMemory() } }
    }

    /// Updates `Core.occupancy` at once. All partitions must be locked.
    public func updateOccupancy() {
        for partition in 0..<core.partitions.count {
            core.occupancy.note(partition, hasKeys: call.keyspace(ofSlot: partition).totalCount > 0)
        }
    }

    /// Does a slice of the partition's defragmentation pass.
    public func defragment(_ partition: Int) -> MaintenanceResult {
        slice(of: partition) { $0.defragmentSlice(budget: Self.examinedBlocks) }
    }

    /// Frees memory of the partitions that long commands have used. Returns whether more is left.
    public func maintainWorkspaces() -> Bool {
        var isUnfinished = false
        core.forEachIdleWorkspace { keyspace in
            if keyspace.collectReturnedBlocks(atMost: 1000) || keyspace.releaseMemory(budget: 4) {
                isUnfinished = true
            }
        }
        return isUnfinished
    }

    /// Runs `body` at the worker's next tick.
    public func afterNextTick(_ body: @escaping @Sendable (Executor) -> Void) { maintenance.deferToNextTick(body) }

    public func runWorkOfTick() {
        for body in maintenance.takeWorkOfTick() { body(executor) }
    }

    /// Locks a partition, and repeats `step` until it returns false or the time is over.
    private func slice(of partition: Int, _ step: (Keyspace) -> Bool) -> MaintenanceResult {
        let start = core.ticks.now()
        let end = start &+ core.ticks.ticks(microseconds: Self.sliceMicroseconds)
        var (hasMore, hadMore) = (false, false)
        let isFree = executor.tryWithPartitions(.only(partition)) {
            let keyspace = call.keyspace(ofSlot: partition)
            var (before, after) = (start, start)
            repeat {
                hadMore = hasMore
                hasMore = step(keyspace)
                (before, after) = (after, core.ticks.now())
            } while hasMore && after >= before && after &+ (after &- before) < end
        }
        guard isFree else { return .busy }
        // Most slices find nothing to do. They would hide the others.
        if hasMore || hadMore { maintenance.noteSlice(ticks: core.ticks.now().since(start)) }
        return hasMore ? .unfinished : .done
    }
}
