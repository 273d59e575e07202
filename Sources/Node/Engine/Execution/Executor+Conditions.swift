// Adopts changed `Conditions`, and gives the commands their facts.

public import ApusCluster
internal import ApusCommands

extension Executor {
    public static let loadingText = CommandRefusal.loading.text

    /// The owner of each slot. Nil outside a cluster, and while the commands of a file or of the primary run.
    public var slotMap: SlotMap? { adopted.slotMap }
    /// The error for commands that cannot run beside a slow script; nil if there is no such script.
    public var busyText: String? { adopted.busyText }
    public var isInSnapshot: Bool { adopted.obstacles.contains(.inSnapshot) }
    var snapshot: Snapshot? { adopted.snapshot }
    var recorder: (any ChangeRecorder)? { adopted.recorder }
    var isPaused: Bool { adopted.isPaused(at: now) || adopted.isPausedByGateway(.write, at: now) }

    /// Whether a command or transaction with these flags must wait for a pause or a decision.
    func isHeldBack(_ flags: CommandFlags) -> Bool { adopted.postponement(of: flags, at: now) != nil }

    /// Adopts changed conditions. Called after partitions were locked, so that a change applies to all later commands.
    @inline(__always)
    func confirmConditions() {
        if core.conditions.version != adopted.version { learnConditions() }
    }

    /// Stops serving slots when the lease has ended. It reads the clock, so it is not called for each command, but at
    /// the start of a run and after conditions have changed.
    @inline(__always)
    func confirmLease() {
        if hasLeaseEnded { adopted.leaseDidEnd() }
    }

    /// Whether another node may have replaced this one.
    public var hasLeaseEnded: Bool {
        let leaseEnd = core.conditions.leaseEnd
        return leaseEnd != .max && host.bootMilliseconds >= leaseEnd
    }

    @inline(never)
    public func learnConditions() {
        let (version, former) = (core.conditions.version, adopted.publishedSlotMap)
        let (formerObstacles, wasWithoutSlots) = (adopted.obstacles, adopted.isWithoutSlots)
        adopted = ConditionView(
            core.conditions.current,
            version: version,
            origin: origin,
            isClusterEnabled: isClusterEnabled
        )
        adopted.examineSlots(after: (former, wasWithoutSlots))
        if adopted.publishedSlotMap !== former {
            slotMeter.forgetStatisticsOfMovedSlots(from: former, to: adopted.publishedSlotMap)
        }
        call.effects =
            recorder == nil && frame.overlay == nil && frame.tentative?.keepsDrafts != true
            ? nil : call.effects ?? Effects(substitutes: core.table.substitutes)
        workerObstacles.replace(formerObstacles, with: adopted.obstacles, isStalled: isStalled)
        updateMeasuring()
        if core.isClusterEnabled { confirmLease() }
    }

    /// Makes writes wait for a decision about the cluster that depends on the present keys. The partitions of these
    /// keys must be locked. The cluster's thread decrements `decisionCount` when it has decided.
    public func beginDecision() {
        core.conditions.change { $0.decisionCount += 1 }
        confirmConditions()
    }
}
