// Conditions that commands respect besides the keys, such as the owners of slots, pauses and keys in transit.
//
// A thread that changes a condition publishes it on the `ConditionBoard`. Each time a worker has locked partitions, it
// compares the board's version with the one that it read last. So once every partition has been locked and unlocked
// again, every command that holds a partition knows the change.

public import ApusCluster
public import ApusKeyspace
public import ApusProtocol
internal import Synchronization

/// A pause of commands.
public struct Pause: Equatable, Sendable {
    public enum Mode: Sendable { case write, all }

    public var mode: Mode
    /// Steady milliseconds.
    public var end: Int64

    public init(mode: Mode, end: Int64) { (self.mode, self.end) = (mode, end) }

    /// Returns a pause with the stricter mode and the later end of both.
    public func joined(with other: Pause) -> Pause {
        Pause(mode: mode == .all ? .all : other.mode, end: max(end, other.end))
    }
}

/// Why commands are paused. Pauses with different reasons run side by side, and each is ended alone.
public enum PauseReason: Hashable, Sendable {
    /// CLIENT PAUSE.
    case client
    /// CLIENT PAUSE on the gateway of any node. It stops requests, but no transaction across shards that has begun, and no
    /// replication.
    case gateway
    /// An administrator wants a replica to become the primary.
    case failover
    case shutdown
    /// The slot migration with this name hands its slots over.
    case migration(NodeID)
    /// A replica lags so far that the change log is about to drop changes that it still needs.
    case slowReplica
    /// The disk takes the append-only file more slowly than clients write.
    case slowDisk
}

public struct Conditions: Sendable {
    /// The owner of each slot; nil if the node is not in a cluster.
    public var slotMap: SlotMap?
    /// That of the data of this node.
    var placement = Placement.spread
    public var pauses: [PauseReason: Pause] = [:]
    /// The clients that have sent MONITOR.
    public var monitors: [(address: SessionAddress, view: StatisticsView)] = []
    /// Whether clients want to be told about changes of keys with certain prefixes (`Broadcasts`).
    var isBroadcasting = false
    /// Set while changes note their time for `KeyAges`. Each such period has another number.
    var agePeriod: Int?
    /// Whether the costs of commands are added to their keys (`KeyProfiler`).
    var isProfilingKeys = false
    /// Whether the `KeySampler` counts accesses.
    var isSamplingKeys = false
    /// The number of keys in transit (`KeysInTransit`).
    public var keysInTransit = 0
    /// The number of `KeyGuard`s that commands must ask.
    var activeGuardCount = 0
    /// The number of decisions about the cluster that depend on the present keys. Until they are made, writes wait.
    public var decisionCount = 0
    /// Whether writes wait for the replicas of a new primary, which its write quorum needs.
    public var awaitsReplicas = false
    /// Nil if writes are allowed.
    public var writeRefusal: WriteRefusal?
    /// The databases that count as caches.
    public var caches: DatabaseMask = []
    /// Whether caches take writes although `awaitsReplicas` is set, or `writeRefusal` is `tooFewReplicas`.
    public var lacksOnlyQuorum = false
    /// Whether writes to caches wait, because they would outrun the replicas.
    public var holdsCacheWrites = false
    /// Whether this node copies the data of a primary.
    public var isReplica = false
    /// The primary as `host:port`; nil if this node is not a replica.
    public var primaryAddress: String?
    /// Whether another program decides when keys are removed (`import-mode`).
    public var isImporting = false
    package var standby = StandbyMode()
    /// Lost slots whose data are not back yet (`RecoveryJournal`).
    public var recoveringSlots = SlotSet()
    /// The greatest `Session.recoveryRun` since the start.
    public var recoveryRun: Int64 = 0
    /// Whether clients cannot write, because this node is a replica.
    public var isReadOnly = false
    /// Whether clients cannot read, because this replica is not in sync with its primary and `replica-serve-stale-data`
    /// is off.
    public var isStale = false
    /// Whether the data are being loaded. Commands that need them are delayed at first, and then refused.
    public var isLoading = false
    /// Whether new data are being loaded beside the present ones, which clients can use meanwhile.
    public var isStaging = false
    /// Whether new data are being loaded beside the present ones, even if clients cannot use these.
    public var keepsOldData = false
    /// Until this time, a loading delays commands instead of refusing them. In steady milliseconds.
    public var loadingDelayEnd: Int64 = 0
    /// How many loadings have begun since the start.
    public var loadingCount = 0
    var slowScripts: [SlowScript] = []
    /// The running snapshot, which must see each key before a command changes it.
    var snapshot: Snapshot?
    /// Receives all changes; nil while they are not recorded.
    var recorder: (any ChangeRecorder)?

    public var hasSlowScript: Bool { !slowScripts.isEmpty }

    /// How lookups treat expired keys. When a log is loaded, its commands may use keys that have expired in the
    /// meantime. During a pause, the data must not change. On a replica, the primary decides when a key is removed.
    public var lazyExpiry: LazyExpiry {
        isLoading ? .ignore : !pauses.isEmpty || isReplica || isImporting || standby.isOn ? .hide : .remove
    }
}

extension Conditions {
    /// The conditions for the commands of a log, the primary or a slot import. They run even if the node refuses such
    /// commands of clients.
    var whileReplaying: Conditions {
        var conditions = self
        (conditions.slotMap, conditions.pauses, conditions.decisionCount) = (nil, [:], 0)
        (conditions.writeRefusal, conditions.isReadOnly, conditions.isStale) = (nil, false, false)
        (conditions.isLoading, conditions.isStaging, conditions.slowScripts) = (false, false, [])
        (conditions.awaitsReplicas, conditions.caches, conditions.holdsCacheWrites) = (false, [], false)
        return conditions
    }
}

/// The address of a client, for messages from other workers.
public struct SessionAddress: Hashable, Sendable {
    public let worker: Int
    public let id: Int64

    public init(worker: Int, id: Int64) { (self.worker, self.id) = (worker, id) }
}

/// Publishes the current conditions to all threads.
public final class ConditionBoard: Sendable {
    private let newest = Mutex(Conditions())
    private let number = Atomic<Int>(0)
    private let end = Atomic<Int64>(.max)
    private let wakeWorkers: @Sendable () -> Void

    init(wakeWorkers: @escaping @Sendable () -> Void) { self.wakeWorkers = wakeWorkers }

    /// Increases with each change.
    @inline(__always) public var version: Int { number.load(ordering: .acquiring) }

    public var current: Conditions { newest.withLock { $0 } }

    /// Returns a fact of `current`, without copying all of them.
    @inline(__always)
    package func read<Fact: Sendable>(_ fact: (borrowing Conditions) -> Fact) -> Fact { newest.withLock { fact($0) } }

    @discardableResult
    public func change<Result: Sendable>(_ body: @Sendable (inout Conditions) -> Result) -> Result {
        let result = newest.withLock { conditions in
            defer { number.add(1, ordering: .releasing) }
            return body(&conditions)
        }
        wakeWorkers()
        return result
    }

    /// The end of the lease in milliseconds since boot; `Int64.max` for no end. After it, this node must not serve the
    /// slots of the map.
    ///
    /// Workers compare it with the clock themselves: a process that was stopped would otherwise serve its old slots
    /// until its cluster thread runs again.
    public var leaseEnd: Int64 {
        @inline(__always) get { end.load(ordering: .acquiring) }
        set { end.store(newValue, ordering: .releasing) }
    }
}
