// The state that all workers of a node share: the keys, and the conditions under which commands run.

public import ApusCommands
public import ApusKeyspace
public import Synchronization

/// A counter that measures how long commands and maintenance take. A server uses the processor's counter, which is
/// faster to read than the system's clock.
public struct Ticks: Sendable {
    public let perMicrosecond: Double
    /// Reads the counter. Unlike a closure, a C function needs no reference counting.
    let now: @Sendable @convention(c) () -> UInt64

    public init(perMicrosecond: Double, now: @escaping @Sendable @convention(c) () -> UInt64) {
        (self.perMicrosecond, self.now) = (perMicrosecond, now)
    }

    public func microseconds(_ ticks: UInt64) -> Double { Double(ticks) / perMicrosecond }

    /// Returns the number of ticks, limited to about a century.
    public func ticks(microseconds: Int64) -> UInt64 {
        UInt64(Double(min(max(0, microseconds), 3_000_000_000_000_000)) * perMicrosecond)
    }
}

extension UInt64 {
    /// Returns the ticks since an earlier reading of the counter. It is 0 if the counter has stepped back, as it can
    /// when a thread moves to another processor.
    @inline(__always)
    public func since(_ earlier: UInt64) -> UInt64 { self < earlier ? 0 : self &- earlier }
}

/// Thread: any. The state of a partition is guarded by its lock.
public final class Core: @unchecked Sendable {
    public let table: CommandTable
    public let ticks: Ticks
    public let isClusterEnabled: Bool
    public let workerCount: Int
    /// `concurrent-scripts`.
    let runsScriptsConcurrently: Bool
    public let partitions: Partitions
    /// One for each partition, guarded by its lock.
    let observers: [KeyObservers]
    public let figures: FigureBoard
    public let conditions: ConditionBoard
    public let memory = MemoryBudget()
    let databaseUsage: DatabaseUsage
    public let occupancy = Occupancy()
    public let denials = Mutex(DenialLog())
    public let hotKeys = HotKeys()
    package let keyAges = KeyAges()
    public let keySampler = KeySampler()
    public let keyProfiler = KeyProfiler()
    public let keySizes = KeySizeBoard()
    public let channels: ChannelRegistry
    package let messageGate = MessageGate()
    public let broadcasts = Broadcasts()
    public let trackingTotals = TrackingTotals()
    public let scripts = ScriptRegistry()
    public let featureStates: [any FeatureState]
    /// The work of features that waits for the next tick.
    let retries = Mutex<[(worker: Int, retry: @Sendable (Executor) -> Void)]>([])
    package let keyGuards: [any KeyGuard]
    /// Only `StandbyShard` changes these two. The second is that of the running batch.
    let standbyCell = Mutex(StandbyRecord())
    let nextStandbyRecord = Mutex<StandbyRecord?>(nil)
    package let busInterest = BusInterest()
    package let pinnedKeys: PinnedKeys
    let workspaces: Workspaces
    /// The messages for each worker.
    public let inboxes: [Mailbox<Message>]

    private let commandLogCounts = Mutex<[CommandLog.Kind: Int64]>([:])
    private let lastChange = Mutex((count: -1, time: Int64(0)))
    private let changeCounter = Atomic<Int>(0)

    /// - Parameters:
    ///   - seed: a secret random number.
    ///   - runSeed: a number that differs from run to run, even if `seed` is configured.
    ///   - wakeups: for each worker, a function that wakes it.
    package init(
        table: CommandTable,
        ticks: Ticks,
        databaseCount: Int,
        clusterDatabaseCount: Int = 1,
        isClusterEnabled: Bool,
        seed: UInt64,
        runSeed: UInt64 = 0,
        hugePages: Bool = false,
        runsScriptsConcurrently: Bool = false,
        keyGuards: [any KeyGuard.Type] = [],
        readClock: @escaping @Sendable () -> Int64 = { .max },
        wakeups: [@Sendable () -> Void]
    ) {
        self.table = table
        featureStates = table.stateTypes.map { $0.init() }
        self.ticks = ticks
        self.isClusterEnabled = isClusterEnabled
        self.runsScriptsConcurrently = runsScriptsConcurrently
        workerCount = wakeups.count
        channels = ChannelRegistry(workerCount: wakeups.count)
        workspaces = Workspaces(limit: wakeups.count)
        inboxes = wakeups.map { Mailbox(wake: $0) }
        conditions = ConditionBoard { [inboxes] in inboxes.forEach { $0.wakeIfAsleep() } }
        partitions = Partitions(
            count: Self.partitionCount(workers: wakeups.count, runsScriptsConcurrently: runsScriptsConcurrently),
            isShared: wakeups.count > 1 || runsScriptsConcurrently,
            databaseCount: isClusterEnabled ? clusterDatabaseCount : databaseCount,
            usesHashSlots: isClusterEnabled,
            seed: seed,
            hugePages: hugePages
        )
        let context = KeyGuardContext(partitions: partitions, seed: runSeed, conditions: conditions, inboxes: inboxes)
        pinnedKeys = context.pinnedKeys
        self.keyGuards = keyGuards.map { $0.init(context) }
        observers = (0..<partitions.count).map { KeyObservers(partition: $0) }
        databaseUsage = DatabaseUsage(databaseCount: partitions.databaseCount)
        figures = FigureBoard(partitionCount: partitions.count)
        let hold = partitions.take(partitions.all, at: 0)
        for keyspace in hold.all {
            keyspace.readClock = readClock
            keyspace.pinnedKeys = isClusterEnabled ? context.pinnedKeys : nil
        }
        for (observers, keyspace) in zip(observers, hold.all) { observers.listen(to: keyspace, of: self) }
    }

    /// The number of partitions. It is high enough that two workers seldom need the same partition, and low enough that
    /// the headers of all partitions stay in the cache. Concurrent scripts lock theirs for long, so they get the most.
    public static func partitionCount(workers: Int, runsScriptsConcurrently: Bool = false) -> Int {
        switch workers {
        case _ where runsScriptsConcurrently: 64
        case 1: 1
        case 2: 16
        case 3...4: 32
        default: 64
        }
    }

    /// Sends a message to a worker. A quiet message does not wake a sleeping worker.
    public func post(_ message: Message, to worker: Int, quietly: Bool = false) {
        inboxes[worker].post(message, byteCount: message.byteCount, quietly: quietly)
    }

    /// Whether the workers have so many messages to deliver to clients that no more may be added.
    public var isCongested: Bool { channels.isCongested || inboxes.contains(where: \.isCrowded) }

    /// Calls `body` with the keyspace of each workspace of long commands that is not in use.
    public func forEachIdleWorkspace(_ body: (Keyspace) -> Void) { workspaces.forEachIdle(body) }

    /// Wakes some workers if they sleep.
    ///
    /// - Parameter workers: their numbers as bits. Bit 0 also stands for worker 64, and so on.
    public func wake(workers: UInt64) {
        guard workers != 0 else { return }
        for worker in 0..<workerCount where workers & 1 << UInt64(worker & 63) != 0 { inboxes[worker].wakeIfAsleep() }
    }

    /// Wakes all sleeping workers.
    public func wakeWorkers() { inboxes.forEach { $0.wakeIfAsleep() } }

    /// Lets all workers look for work again, even those that are just going to sleep.
    func alertWorkers() { inboxes.forEach { $0.alert() } }

    /// The number of changes to the data. Workers add theirs at the end of each run.
    public var changeCount: Int { changeCounter.load(ordering: .relaxed) }
    func addChanges(_ count: Int) { changeCounter.add(count, ordering: .relaxed) }

    /// When the data have last changed, in Unix milliseconds, or at most a tick later. The first worker asks at each tick.
    @discardableResult
    public func lastChangeTime(at unixMilliseconds: Int64) -> Int64 {
        let count = Int(changeCount)
        return lastChange.withLock { last in
            if last.count != count { last = (count, unixMilliseconds) }
            return last.time
        }
    }

    func nextNumber(in log: CommandLog.Kind) -> Int64 {
        commandLogCounts.withLock { counts in
            defer { counts[log, default: 0] += 1 }
            return counts[log] ?? 0
        }
    }
}

/// A message to a worker, from another thread or from the worker itself.
public enum Message: Sendable {
    /// The reply to a command that waited for keys; nil if it has exceeded the output limit.
    case served(Wait, reply: [UInt8]?, ticks: UInt64)
    /// The part of a reply that another thread has written.
    case answer(Ticket, [UInt8])
    /// Bytes for a client besides its replies; ignored if the client has gone.
    case deliver([UInt8], sessionID: Int64)
    /// A message for the worker's subscribers of a channel.
    case publish(ChannelRegistry.Delivery)
    /// Code to run between two commands.
    case perform(@Sendable (Executor) -> Void)
    /// Code that needs no partition, so that it can also run on a worker that a script has stalled.
    case performWithoutKeys(@Sendable (Executor) -> Void)

    fileprivate var byteCount: Int {
        switch self {
        case .deliver(let bytes, _): bytes.count
        case .publish(let delivery): delivery.byteCount
        case .served, .answer, .perform, .performWithoutKeys: 0
        }
    }
}
