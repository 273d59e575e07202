// The node: its workers, and their shared state besides the keys.

package import ApusArchiver
internal import ApusCluster
package import ApusColdValues
package import ApusCommands
package import ApusConfiguration
package import ApusEngine
internal import ApusKeyspace
internal import ApusProtocol
package import ApusStorage
package import ApusSystem
internal import ApusTransactions
package import Synchronization

/// The objects that exist once per node.
///
/// Thread: any. Properties are constant, atomic, or guarded by a lock once the threads have started.
package final class Node: @unchecked Sendable {
    /// The absolute path of redis.conf; nil without one.
    package let configurationPath: String?
    package let log: Log
    package let host: any NodeHost
    package let lifecycle: Lifecycle
    package let startedAt = Clock.steadyMilliseconds()
    /// 40 hexadecimal digits, new at every start.
    package let runID: String
    package let core: Core
    package private(set) var workers: [Worker] = []
    let listeners: Listeners
    /// The listening sockets of the cluster bus; nil without cluster mode.
    let busListeners: Listeners?
    package let encryption: Encryption
    package let migrationThread: MigrationThread
    package let coldStorage: ColdStorage
    /// Whether the workers skip their ticks (DEBUG PAUSE-CRON).
    package let areTicksPaused = Atomic<Bool>(false)
    private let storagePollers: (snapshot: Poller, disk: Poller)
    // These three are created in `init`, because two threads could otherwise create one at the same time.
    package private(set) lazy var storage = Storage(
        core,
        lifecycle,
        log,
        configuration,
        pollers: storagePollers,
        host: self
    )
    package private(set) lazy var replication = Replication(storage, encryption, cluster, host: self)
    package private(set) lazy var hasSharedConfigurationFile =
        configurationPath.flatMap(Files.read)?.starts(with: Configuration.sharedFileHeading.utf8) == true
    package private(set) lazy var archiver = Archiver(storage, host: self)
    package private(set) lazy var slotMigrations = SlotMigrations(
        replication,
        adoptSource: { $2.worker.adoptSource($0, of: $1) },
        closeSource: { $1.worker.closeSource(of: $0) }
    )
    /// The channel for requests to the cluster's thread; nil without cluster mode.
    package let cluster: ClusterPort?
    var nodesFile: NodesFile?
    /// A copy of the secrets of the bus, for the links of the gateway.
    let busSecrets: Mutex<ClusterSecrets>
    private let makeGatewayTable: @Sendable () -> CommandTable
    private let madeGatewayTable = AtomicLazyReference<CommandTable>()
    package let sharedState = SharedStateStore()
    package let symptoms = SymptomBoard()

    package let configuration: ConfigurationStore
    /// Held during CONFIG REWRITE, so that an older configuration cannot replace a newer one.
    package let rewritingLock = Mutex(())
    /// Each client has a copy of its user. Do not lock `configuration` while this is locked.
    package let users: Mutex<UserTable>
    /// Held while the ACL file is written, so that an older state cannot replace a newer one.
    let usersFileLock = Mutex(())
    /// The worker of each accepted client, by the client's id.
    package let clientWorkers = Mutex<[Int64: Int]>([:])
    /// Whether the HTTP port holds replies. They are freed in a moment, so they must evict no key.
    package let isServingVisitors = Atomic<Bool>(false)
    let hasWarnedOfOpenBus = Atomic<Bool>(false)
    /// Whether the host has asked for a shutdown.
    let isShutdownRequested = Atomic<Bool>(false)
    let shutdownRetry = Mutex(ShutdownRetry())
    let gatewayDrain = Mutex(GatewayDrain())
    /// The shutdown that has begun; nil if there is none.
    package let shutdown = Mutex<PlannedShutdown?>(nil)
    /// The highest used memory that a `MemoryReport` has seen.
    package let peakMemory = Atomic<Int>(0)

    private let lastClientID: Atomic<Int64>
    package let placement: PlacementKeeper
    /// The executable sets it before the start. A node of the library has none.
    package let standby = Mutex<(any StandbyService)?>(nil)
    package let memberCounters = MemberCounters()
    private let clientCount = Atomic<Int>(0)
    private let lastWorker = Atomic<Int>(0)

    package init(
        configuration: Configuration,
        path: String? = nil,
        table: CommandTable,
        gatewayTable: (@Sendable () -> CommandTable)? = nil,
        log: Log,
        host: any NodeHost
    ) throws(StartFailure) {
        self.configuration = ConfigurationStore(configuration)
        (configurationPath, self.log, self.host) = (path, log, host)
        runID = randomID()
        // Where a gateway can list the clients of all nodes, their ids begin far apart. A double holds them exactly.
        let hasGateway =
            configuration.isBusAuthenticated || configuration.gateway.port + configuration.tls.gatewayPort > 0
        lastClientID = Atomic(configuration.isClusterEnabled && hasGateway ? .random(in: 1 << 32..<1 << 52) : 0)
        makeGatewayTable = gatewayTable ?? { table }
        busSecrets = Mutex(ClusterSecrets(configuration))

        let pollers = try (0..<configuration.workerCount).map { _ throws(StartFailure) in try Poller.needed() }
        storagePollers = (try .needed(), try .needed())
        migrationThread = MigrationThread(try .needed())
        cluster = configuration.isClusterEnabled ? ClusterPort(try .needed()) : nil
        placement = PlacementKeeper(configuration)
        core = Core(
            table: table,
            ticks: .processor,
            databaseCount: configuration.databases,
            clusterDatabaseCount: configuration.databaseCounts.allocated,
            isClusterEnabled: configuration.isClusterEnabled,
            seed: configuration.hashSeed.isEmpty
                ? .random(in: 0 ... .max) : configuration.hashSeed.withBytes { CRC64.checksum(of: $0) },
            runSeed: .random(in: 0 ... .max),
            hugePages: !configuration.avoidsHugePages,
            runsScriptsConcurrently: configuration.runsScriptsConcurrently,
            keyGuards: [UnsavedKeys.self, TransactionTable.self],
            readClock: { Clock.unixMilliseconds() },
            wakeups: pollers.map { poller in { poller.wake() } }
        )
        lifecycle = Lifecycle { [conditions = core.conditions] failure in
            // The workers finish their turns, in which no command may be confirmed any more.
            conditions.change { $0.pauses[.shutdown] = Pause(mode: .all, end: .max) }
            host.nodeDidEnd(failure: failure)
        }
        encryption = Encryption(core, lifecycle, log)
        coldStorage = try ColdStorage(configuration, lifecycle, log)
        busListeners = cluster.map { Listeners(poller: $0.poller) }
        users = Mutex(UserTable(RuleContext(core.table, configuration)))
        core.conditions.change { $0.isLoading = true }
        listeners = Listeners(poller: pollers[0])
        workers = pollers.enumerated().map { index, poller in
            Worker(index: index, node: self, core: core, poller: poller, configuration: configuration)
        }
        workers[0].executor.withPartitions(core.partitions.all) { apply(configuration, workers[0].executor) }
        for worker in workers { worker.configurationDidChange(configuration) }
        _ = (slotMigrations, archiver, hasSharedConfigurationFile)
    }

    /// Applies `configuration` to the keys and the host. The workers adopt it themselves. All partitions must be
    /// locked.
    package func apply(_ configuration: Configuration, _ executor: Executor) {
        log.adopt(configuration)
        host.configurationDidChange(configuration)
        for keyspace in executor.call.keyspaces { keyspace.apply(configuration) }
        executor.keyEvents.setKeyEvents(configuration.keyspaceEvents)
        executor.setImportMode(configuration.isImportModeOn)
        executor.standby.adopt(configuration)
        core.scripts.limitScripts(toByteCount: configuration.maxMemoryScripts.bytes(of: configuration.maxMemory))
        if case let slots = RecoveryJournal(configuration.recovery)?.slots ?? SlotSet(),
            slots != core.conditions.current.recoveringSlots
        {
            core.conditions.change { $0.recoveringSlots = slots }
        }
        coldStorage.adopt(configuration.cold, memoryLimit: configuration.maxMemory)
        if coldStorage.hasTier, configuration.maxMemory == 0 { log.warning("tier-dir has no effect without maxmemory") }
        core.hotKeys.adopt(configuration, at: Clock.steadyMilliseconds())
        executor.tracker.limitTracking(to: configuration.trackingTableMaxKeys)
        applyMemoryLimit(configuration, executor)
        cluster?.configurationDidChange(configuration)
        warnOfOpenBus(configuration)
        storage.adopt(configuration, executor)
        replication.caches.adopt(own: configuration.cacheDatabases.mask)
        replication.updateWriteRefusal()
        replication.updateRole()
    }

    /// Applies `maxmemory`. A replica ignores it by default, because the primary decides which keys are evicted.
    func applyMemoryLimit(_ configuration: Configuration, _ executor: Executor) {
        let ignoresLimit = configuration.replicaIgnoresMaxMemory && replication.primary != nil
        core.memory.setLimit(configuration.maxMemory, isBinding: !ignoresLimit)
        core.memory.queries.setLimit(configuration.queryMemoryLimit, maxMemory: configuration.maxMemory)
        executor.limitDidChange()
    }

    /// Lets each worker run `body` soon.
    package func onAllWorkers(_ body: @escaping @Sendable (Worker) -> Void) {
        for worker in workers { core.post(.perform { body($0.worker) }, to: worker.index) }
    }

    // MARK: Clients

    /// The commands of the gateway's clients and of remote sessions. The table is made at its first use.
    var gatewayTable: CommandTable { madeGatewayTable.load() ?? madeGatewayTable.storeIfNil(makeGatewayTable()) }

    func nextClientID() -> Int64 { lastClientID.add(1, ordering: .relaxed).newValue }

    package var newestClientID: Int64 { lastClientID.load(ordering: .relaxed) }

    /// The number of the worker that gets the next client.
    func nextWorker() -> Int { lastWorker.wrappingAdd(1, ordering: .relaxed).newValue % workers.count }

    /// Returns the error for a new connection that `protected-mode` keeps out.
    func refusal(of peer: SocketAddress, isUnixSocket: Bool, _ configuration: Configuration) -> String? {
        guard !isUnixSocket, isProtected(from: peer, configuration) else { return nil }
        return """
            DENIED Apus runs in protected mode: no password is set for the default user, and so only connections from \
            this machine itself are taken. To accept others, set a password (requirepass), or switch the mode off from \
            this machine with 'CONFIG SET protected-mode no'.
            """
    }

    /// Counts a new connection. Returns false if `maxclients` is used up.
    func takePlace(for peer: SocketAddress, _ configuration: Configuration) -> Bool {
        guard clientCount.add(1, ordering: .relaxed).newValue <= configuration.clientLimit(for: peer.host) else {
            clientCount.subtract(1, ordering: .relaxed)
            return false
        }
        return true
    }

    /// Whether `protected-mode` keeps a peer out.
    package func isProtected(from peer: SocketAddress, _ configuration: Configuration) -> Bool {
        configuration.isProtectedModeOn && !peer.isLoopback && defaultUser.acceptsAnyPassword
    }

    package var connectedClientCount: Int { clientCount.load(ordering: .relaxed) }

    func clientDidOpen() { clientCount.add(1, ordering: .relaxed) }
    func clientDidClose() { clientCount.subtract(1, ordering: .relaxed) }
}
