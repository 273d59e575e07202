// The settings that a worker reads while it runs commands, in the units in which it needs them.

public import ApusConfiguration
internal import ApusPersistence
internal import Glibc

/// Thread: a worker's own copy.
public struct ExecutionSettings {
    /// The number of output bytes that every client may have, even if `client-output-buffer-limit` is lower. Redis
    /// allows as many, because it does not count the first buffer of a client.
    public static let minimumOutputByteLimit = 16 * 1024

    /// If a threshold of the slow log or the latency monitor is lower than this, quick commands are timed one by one.
    /// Otherwise a batch of them could be mistaken for one slow command.
    private static let leastExactMicroseconds: Int64 = 500

    public let databaseCounts: DatabaseCounts
    let bulkByteCount: Int
    public let queryBufferByteCount: Int
    /// The hard limit for the output of a normal client, in bytes; `Int.max` for none. A client with more is closed.
    public let outputByteLimit: Int
    /// Whether commands must mind the memory, because there is a limit or values may be cold.
    public private(set) var isMemoryLimited: Bool
    /// `maxmemory`; 0 for none.
    let memoryByteLimit: Int
    let databaseBudget: DatabaseBudget
    /// Whether a database has a limit of its own.
    public let limitsDatabases: Bool
    public private(set) var hasColdValues = false
    let cold: (idleSeconds: Int, freezesAtOnce: Bool)
    /// The maximum memory of all clients together, in bytes; `Int.max` for no limit.
    public let clientByteCount: Int
    /// The size at which the replies of one run are dropped, and their client is closed for its memory. A smaller
    /// reply may leave through the socket before it counts.
    let evictedReplyByteCount: Int
    let tracksLatency: Bool
    /// The maximum number of keys that are remembered for tracking clients; 0 for no limit.
    let trackedKeyLimit: Int
    /// Whether keys store the time of their last change and not that of their last access.
    let recordsChanges: Bool
    /// Whether keys are evicted when memory is short.
    let mayEvict: Bool
    let replicaIgnoresLimit: Bool
    /// Whether the executor must know if a run has used keys (`replica-write-quorum`).
    let notesUseOfData: Bool
    /// The lower of the thresholds of the slow log and the latency monitor; `UInt64.max` if both are off.
    let slowTicks: UInt64
    /// Whether quick commands may be timed together: no threshold for slow commands or large replies is too low.
    let timesTogether: Bool
    /// The threshold of the slow log. If it is negative, nothing is logged.
    let slowlogMicroseconds: Int64
    let slowlogLength: Int
    let slowlogArgumentCount: Int
    let slowlogArgumentByteCount: Int
    let payloadVersion: RDBVersion
    let denialLogLength: Int
    let typeDefaults: TypeDefaults
    public let search: SearchDirectives
    let followsRedis70: Bool
    let followsRedis88: Bool
    /// Whether a request with other bytes in place of CR and LF is refused, as in Valkey. Redis skips them.
    let checksLineEnds: Bool
    /// Requests and replies above these sizes are logged; `Int.max` for none.
    let largeRequestByteCount: Int
    let largeReplyByteCount: Int
    let largeRequestLogLength: Int
    let largeReplyLogLength: Int
    /// The share of accesses that HOTKEYS counts; 0 if it is off.
    let hotKeyPercent: Int
    /// The maximum time for evicting keys before one command.
    let evictionTicks: UInt64
    /// The threshold of the latency monitor; 0 if it is off.
    let latencyMonitorMilliseconds: Int64
    /// After this many ticks, a script is slow.
    let busyTicks: UInt64
    /// How long a command waits for a locked key. Even a healthy transaction needs a moment.
    let lockTimeoutMilliseconds: Int64
    let scriptByteLimit: Int
    let redisVersion: String

    mutating func allowColdValues() { (hasColdValues, isMemoryLimited) = (true, true) }

    public init(_ configuration: borrowing Configuration, _ ticks: Ticks) {
        databaseCounts = configuration.databaseCounts
        bulkByteCount = configuration.protoMaxBulkLength
        queryBufferByteCount = configuration.clientQueryBufferLimit
        let limit = configuration.clientOutputBufferLimits[.normal].hardBytes
        outputByteLimit = limit > 0 ? max(limit, Self.minimumOutputByteLimit) : .max
        databaseBudget = DatabaseBudget(configuration)
        limitsDatabases = !databaseBudget.limits.isEmpty
        isMemoryLimited = configuration.maxMemory > 0 || limitsDatabases
        memoryByteLimit = Int(configuration.maxMemory)
        cold = (configuration.cold.idleSeconds, configuration.cold.freezesAtOnce)
        clientByteCount = Self.clientByteCount(configuration)
        evictedReplyByteCount = min(outputByteLimit, max(clientByteCount, 16 << 20))
        tracksLatency = configuration.isLatencyTrackingOn
        trackedKeyLimit = configuration.trackingTableMaxKeys
        notesUseOfData = configuration.replicaWriteQuorum > 0
        replicaIgnoresLimit = configuration.replicaIgnoresMaxMemory
        mayEvict =
            configuration.maxMemory > 0 && configuration.maxMemoryPolicy != .noEviction && !configuration.isImportModeOn
        recordsChanges = configuration.maxMemoryPolicy.storesChangeTime
        slowlogMicroseconds = Int64(configuration.slowlogLogSlowerThanMicroseconds)
        slowlogLength = configuration.slowlogMaxLength
        slowlogArgumentCount = configuration.slowlogArgumentCount
        slowlogArgumentByteCount = configuration.slowlogArgumentByteCount
        let fileVersion = RDBVersion(configuration.leastDumpVersion.number)
        payloadVersion = fileVersion.isOnlyOfRedis ? fileVersion : .redis7
        denialLogLength = configuration.denialLogLength
        typeDefaults = configuration.typeDefaults
        search = configuration.search
        followsRedis70 = configuration.compatibleVersion == .redis70
        followsRedis88 = configuration.compatibleVersion == .redis88
        checksLineEnds = !followsRedis70 && !followsRedis88
        redisVersion = configuration.compatibleVersion.text
        largeRequestByteCount = configuration.largeRequestByteCount < 0 ? .max : configuration.largeRequestByteCount
        largeReplyByteCount = configuration.largeReplyByteCount < 0 ? .max : configuration.largeReplyByteCount
        largeRequestLogLength = configuration.largeRequestLogLength
        largeReplyLogLength = configuration.largeReplyLogLength
        hotKeyPercent = configuration.hotKeyCount > 0 ? configuration.hotKeySamplingPercent : 0
        latencyMonitorMilliseconds = min(Int64(configuration.latencyMonitorThresholdMilliseconds), .max / 1000)
        evictionTicks =
            Self.evictionMicroseconds(tenacity: configuration.maxMemoryEvictionTenacity)
            .map { ticks.ticks(microseconds: $0) } ?? .max / 2
        let busyMilliseconds = min(Int64(configuration.busyReplyThresholdMilliseconds), .max / 1000)
        busyTicks = busyMilliseconds == 0 ? .max / 2 : min(.max / 2, ticks.ticks(microseconds: busyMilliseconds * 1000))
        lockTimeoutMilliseconds = max(1000, Int64(configuration.gateway.timeoutMilliseconds))
        scriptByteLimit = configuration.scriptMemoryLimit
        var thresholds: [Int64] = []
        if slowlogMicroseconds >= 0 { thresholds.append(slowlogMicroseconds) }
        if latencyMonitorMilliseconds > 0 { thresholds.append(latencyMonitorMilliseconds * 1000) }
        timesTogether =
            thresholds.allSatisfy { $0 >= Self.leastExactMicroseconds }
            && largeReplyByteCount >= Executor.quickReplyByteCount
        slowTicks = thresholds.min().map { ticks.ticks(microseconds: $0) } ?? .max
    }

    /// Returns the size at which the replies to a session are dropped.
    @inline(__always)
    public func replyByteLimit(of session: Session) -> Int {
        session.isNoEvict ? outputByteLimit : evictedReplyByteCount
    }

    /// Returns the limit for the memory of all clients. It is at least 128 KiB, because a client needs some memory to
    /// raise the limit again.
    private static func clientByteCount(_ configuration: Configuration) -> Int {
        let bytes = configuration.maxMemoryClients.bytes(of: configuration.maxMemory)
        return bytes == 0 ? .max : max(bytes, 128 << 10)
    }

    /// Returns the maximum time for evicting keys before one command; nil for no limit. It is half a millisecond for a
    /// tenacity of 10, proportionally less below, and 15 % more for each step above. At 100 there is no limit.
    ///
    /// - Source: the description of `maxmemory-eviction-tenacity` in redis.conf.
    private static func evictionMicroseconds(tenacity: Int) -> Int64? {
        guard tenacity < 100 else { return nil }
        return Int64(tenacity <= 10 ? 50 * Double(tenacity) : 500 * pow(1.15, Double(tenacity - 10)))
    }
}
