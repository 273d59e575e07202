// The facts that most code needs of an executor's parts, and the rules that have no state of their own.

public import ApusCommands
internal import ApusKeyspace

extension Executor {
    // MARK: Rules

    public var slotMeter: SlotMeter { SlotMeter(executor: self) }
    public var keyMeter: KeyMeter { KeyMeter(executor: self) }
    var admission: Admission { Admission(executor: self) }
    public var access: AccessControl { AccessControl(executor: self) }
    var routing: SlotRouting { SlotRouting(executor: self) }
    public var libraries: LibraryInstaller { LibraryInstaller(executor: self) }
    public var keyEvents: KeyEventPublisher { KeyEventPublisher(executor: self) }
    var monitors: MonitorFeed { MonitorFeed(executor: self) }

    // MARK: The run

    /// The session whose commands are running.
    public var session: Session? { frame.session }
    /// Whether the commands of a transaction or of a script are running.
    public var isInTransaction: Bool { frame.isInTransaction }
    package var precedesClusterCommand: Bool { frame.precedesClusterCommand && !frame.isInScript }
    public var isInScript: Bool { frame.isInScript }
    /// See `CallContext.mayAskShards`.
    package var mayAskShards: Bool { frame.context?.mayAskShards == true }
    public var isRouted: Bool { session?.isRouted == true }
    /// Whether changes were recorded in the present run.
    public var hasRecordedInRun: Bool { frame.hasRecorded }

    /// Lets a run without commands take the place of the last one, so that the worker does not act on that again.
    public func forgetLastRun() { frame.forgetRun() }

    public var origin: CommandOrigin {
        get { frame.origin }
        set {
            frame.origin = newValue
            frame.isFromRedis = false
            adopted.originDidChange(to: newValue)
        }
    }

    /// Setting the `origin` resets it.
    public var isReplayingRedis: Bool {
        get { frame.isFromRedis }
        set { frame.isFromRedis = newValue }
    }

    /// Whether the running commands do not come from a client.
    public var isReplaying: Bool { !origin.isClient || frame.isInBatch }
    /// Whether the commands of the primary are running.
    public var isFollowing: Bool { origin.isPrimary }
    /// False on a replica that evicts by itself, because it is meant to lack keys.
    public var hasChangedPrimary: Bool {
        isFollowing && !frame.isInScript && !frame.isInBatch
            && (settings.replicaIgnoresLimit || !settings.isMemoryLimited || !settings.mayEvict)
    }
    public var primaryMayCreatePaths: Bool {
        get { frame.primaryMayCreatePaths }
        set { frame.primaryMayCreatePaths = newValue }
    }

    /// Whether commands may have posted invalidations or lines of MONITOR.
    package var hasListeners: Bool { obstacles.contains(.monitored) || tracker.hasSessions }

    var obstacles: Session.Obstacles { workerObstacles.all }

    var scriptRunner: ScriptRunner { scriptSlot.runner(for: self) }
    /// Whether the worker serves others while its present work waits (`Executor+Stalls`).
    public var isStalled: Bool { scriptSlot.isStalled }

    public var statistics: CommandStatistics { _read { yield meter.statistics } }
    /// The number of error replies since the counters of INFO were reset.
    public var errorCount: Int64 { meter.statistics.errorTotal }

    /// The commands of a session.
    @inline(__always)
    public func table(of session: Session) -> CommandTable { session.ownTable ?? core.table }

    // MARK: Time

    /// The time for durations and deadlines, in steady milliseconds.
    public var now: Int64 { clock.now }
    var unixNow: Int64 { clock.unixNow }

    /// Adopts a reading of both clocks, in milliseconds. Called in each turn of the worker.
    public func setTime(steady: Int64, unix: Int64) { clock.set(steady: steady, unix: unix) }

    /// Reads the clock again, for the executor and for the locked partitions.
    func refreshTime() {
        setTime(steady: max(now, host.steadyMilliseconds), unix: host.unixMicroseconds / 1000)
        call.now = unixNow
        for keyspace in call.hold.all { keyspace.advance(to: unixNow) }
    }

    /// Converts a time that a command has computed from `Call.now`, so that a jump of the clock does not move it.
    public func steadyTime(ofUnix time: Int64) -> Int64 { clock.steadyTime(ofUnix: time) }
}
