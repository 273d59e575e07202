// Processor time and traffic of each hash slot, counted by one thread while `cluster-slot-stats-enabled` is on.

internal import ApusCluster
internal import ApusCommands
internal import ApusProtocol

/// Time and bytes by slot.
///
/// Memory: owns its block, which exists only while counting is on. Thread: its executor's.
@safe
public final class SlotStatistics {
    public struct Counts: Sendable {
        /// In ticks of the processor's counter.
        public var ticks: UInt64 = 0
        public var receivedBytes: Int64 = 0
        public var sentBytes: Int64 = 0

        public init() {}
    }

    private let counts: UnsafeMutablePointer<Counts>

    init() {
        unsafe counts = .allocate(capacity: slotCount)
        unsafe counts.initialize(repeating: Counts(), count: slotCount)
    }

    deinit { unsafe counts.deallocate() }

    fileprivate subscript(slot: Int) -> Counts {
        get {
            precondition(slot >= 0 && slot < slotCount, "the slot is out of bounds")
            return unsafe counts[slot]
        }
        set {
            precondition(slot >= 0 && slot < slotCount, "the slot is out of bounds")
            unsafe counts[slot] = newValue
        }
    }

    func reset() { unsafe counts.update(repeating: Counts(), count: slotCount) }
}

/// Charges the commands of a worker to their slots.
public struct SlotMeter {
    let executor: Executor

    /// Runs `body`, which performs or queues `command`, and adds its costs to the slot of the command's keys. If it
    /// names no key, the costs go to the slot that its script has used.
    @inline(__always)
    func countingForSlot(
        _ command: Command,
        _ arguments: Arguments,
        _ session: Session,
        _ body: () -> Interruption?
    ) -> Interruption? {
        guard let statistics = executor.meter.slots else { return body() }
        let declaredSlot = slot(of: command, arguments, session)
        let (mark, ticks) = (
            executor.reply.mark, executor.meter.statistics[command.index, executor.source(of: session)].ticks
        )
        // MULTI has no key, so its size is added to that of EXEC.
        let received = arguments.requestByteCount + (command.runsTransaction ? Self.multiByteCount : 0)

        executor.frame.scriptedSlot = nil
        let interruption = body()
        if case .postponed = interruption { return interruption }  // It has not run yet.
        guard let slot = declaredSlot ?? executor.frame.scriptedSlot else { return interruption }
        let isQueued = session.transaction != nil
        statistics[slot].ticks &+= executor.meter.statistics[command.index, executor.source(of: session)].ticks.since(
            ticks
        )
        statistics[slot].receivedBytes += Int64(received)
        if !isQueued { statistics[slot].sentBytes += Int64(executor.reply.mark - mark) }
        return interruption
    }

    /// Adds the costs of a command that was suspended and now ends with `byteCount` bytes of reply. Its request was
    /// counted when it arrived.
    func countForSlot(_ command: Command, _ arguments: Arguments, ticks: UInt64, sentByteCount byteCount: Int) {
        guard let statistics = executor.meter.slots, let slot = slot(of: command, arguments) else { return }
        statistics[slot].ticks &+= ticks
        statistics[slot].sentBytes += Int64(byteCount)
    }

    private static let multiByteCount = "*1\r\n$5\r\nMULTI\r\n".utf8.count

    private func slot(of command: Command, _ arguments: Arguments, _ session: Session) -> Int? {
        guard !command.runsTransaction else {
            return session.transaction?.queued.lazy.compactMap { self.slot(of: $0.command, $0.arguments.arguments) }
                .first
        }
        return slot(of: command, arguments)
    }

    private func slot(of command: Command, _ arguments: Arguments) -> Int? {
        var slot: Int?
        command.forEachPlacedKey(in: arguments, selected: executor.call.database) {
            if slot == nil { slot = executor.placement.slot(of: arguments[$0], in: $1) }
        }
        return slot
    }

    /// Starts counting, or stops and deletes the counts.
    public func setSlotStatistics(isOn: Bool) {
        executor.meter.setCountsBySlot(isOn)
        executor.workerObstacles.setCountedBySlot(isOn)
    }

    /// This worker's counts for a slot. They are zero while `cluster-slot-stats-enabled` is off.
    public func counts(ofSlot slot: Int) -> SlotStatistics.Counts {
        executor.meter.slots?[slot] ?? SlotStatistics.Counts()
    }

    /// Deletes the counts of slots that this node has gained or lost.
    func forgetStatisticsOfMovedSlots(from former: SlotMap?, to map: SlotMap?) {
        guard let slotStatistics = executor.meter.slots, let former, let map else { return }
        for slot in 0..<slotCount where former.isMine(slot) != map.isMine(slot) {
            slotStatistics[slot] = SlotStatistics.Counts()
        }
    }
}

extension Arguments {
    /// The size of the request in bytes, encoded as a RESP array.
    var requestByteCount: Int {
        var total = 1 + integerTextByteCount(Int64(count)) + 2
        for index in 0..<count {
            total += 1 + integerTextByteCount(Int64(self[index].count)) + 2 + self[index].count + 2
        }
        return total
    }
}
