// Stores the values of redis.conf, most of them in fields that the server reads directly.

public import ApusCluster
public import ApusProtocol

/// The current values. Since this is a value type, a change is prepared on a copy and takes effect completely or not at
/// all.
///
/// The initial value of a field is the directive's default. Most defaults follow Redis 7.0. Some, such as lazy freeing
/// and the size of the backlog, follow Valkey 9.1. The declarations in `Directive.all` say which directive sets a field
/// and which values are valid. For some directives, 0 means “no limit” or “never”.
public struct Configuration: Sendable {
    // Network
    public var binds = ["*", "-::*"]
    public var port = 6379
    public var tcpBacklog = 511
    public var tcpKeepAliveSeconds = 300
    public var timeoutSeconds = 0
    public var unixSocket = ""
    public var unixSocketMode = 0
    public var unixSocketGroup = ""
    public var isProtectedModeOn = true
    public var sourceAddress = ""
    public var socketMark = 0
    public var listensMultipath = false
    public var connectionsPerTurn = 10
    public var tlsConnectionsPerTurn = 1
    public var tls = TLSSettings()
    public var http = HTTPSettings()

    // Process
    public var daemonizes = false
    public var pidFile = ""
    public var directory = ""
    public var logLevel = LogLevel.notice
    public var logFile = ""
    public var logFormat = LogFormat.legacy
    public var logTimeFormat = LogTimeFormat.legacy
    public var hidesUserDataFromLog = true
    public var isSyslogOn = false
    public var syslogName = "apus"
    public var syslogFacility = SyslogFacility.local0
    public var reportsCrashes = true
    public var supervision = Supervision.no
    public var oomScoreMode = OOMScoreMode.no
    /// The adjustments of the kernel's OOM score for a primary, a replica, and a child process. Apus has no child
    /// processes.
    public var oomScores = [0, 200, 800]
    /// The CPUs to which threads are pinned, such as `0-7:2,9`.
    public var serverProcessors = ""
    public var diskProcessors = ""
    public var rewriteProcessors = ""
    public var saveProcessors = ""
    /// Whether jemalloc has a thread that returns free pages to the kernel.
    public var purgesInBackground = true
    public var alwaysShowsLogo = false
    public var setsProcessTitle = true
    public var processTitleTemplate = "{title} {listen-addr} {server-mode}"
    public var shutdownOnSIGINT: ShutdownOptions = []
    public var shutdownOnSIGTERM: ShutdownOptions = []
    public var shutdownTimeoutSeconds = 10
    /// The number of times per second that a worker's periodic tasks run.
    public var hz = 10
    /// The number of workers that serve clients.
    public var workerCount = 1

    // Limits
    public var maxClients = 10_000
    public var protoMaxBulkLength = 512 << 20
    public var clientQueryBufferLimit = 1 << 30
    public var clientOutputBufferLimits = OutputBufferLimits()
    public var maxMemory = 0
    public var maxMemoryPolicy = MaxMemoryPolicy.noEviction
    public var protectedDatabases = DatabaseRanges() { didSet { replacedProtection = DatabaseRanges() } }
    /// The databases of earlier lines of `noeviction-databases`, which the last line has replaced.
    var replacedProtection = DatabaseRanges()
    public var cacheDatabases = DatabaseRanges()
    public var databaseLimits = DatabaseLimits()
    public var maxMemorySamples = 5
    public var maxMemoryEvictionTenacity = 10
    public var maxMemoryClients = MemoryOrPercent.bytes(0)
    public var maxMemoryScripts = MemoryOrPercent.bytes(0)
    public var reservedClientCount = 0
    public var prioritySubnets: [Subnet] = []
    public var queryMemoryLimit = 0

    // Keyspace
    public var databases = 16
    /// Empty for a random seed.
    public var hashSeed: [UInt8] = []
    public var isImportModeOn = false
    public var activeExpireEffort = 1
    public var avoidsHugePages = true
    public var isActiveRehashingOn = true
    public var freesEvictedLazily = true
    public var freesExpiredLazily = true
    public var freesReplacedLazily = true
    public var freesDeletedLazily = true
    public var freesFlushedLazily = true
    public var isActiveDefragmentationOn = false
    public var defragmentationIgnoreBytes = 100 << 20
    /// The fragmentation at which defragmentation starts (lower) and reaches its full effort (upper), in percent of the
    /// used bytes.
    public var defragmentationThresholdLower = 10
    public var defragmentationThresholdUpper = 100
    /// The least and the greatest effort of defragmentation, in percent of a worker's time.
    public var defragmentationCycleMin = 1
    public var defragmentationCycleMax = 25
    public var defragmentationCycleMicroseconds = 500
    public var lfuLogFactor = 10
    public var lfuDecayMinutes = 1
    public var hashMaxListpackEntries = 512
    public var hashMaxListpackValue = 64
    public var listMaxListpackSize = -2
    public var listCompressDepth = 0
    public var setMaxIntsetEntries = 512
    public var setMaxListpackEntries = 128
    public var setMaxListpackValue = 64
    public var zsetMaxListpackEntries = 128
    public var zsetMaxListpackValue = 64
    public var streamNodeMaxBytes = 4096
    public var streamNodeMaxEntries = 100
    public var streamIdmpDurationSeconds = 100
    public var streamIdmpMaxSize = 100
    public var hllSparseMaxBytes = 3000

    // Observation
    public var slowlogLogSlowerThanMicroseconds = 10_000
    public var slowlogMaxLength = 128
    public var slowlogArgumentCount = 32
    public var slowlogArgumentByteCount = 128
    /// COMMANDLOG keeps requests and replies above these sizes; −1 means none.
    public var largeRequestByteCount = 1 << 20
    public var largeReplyByteCount = 1 << 20
    public var largeRequestLogLength = 128
    public var largeReplyLogLength = 128
    public var hotKeyCount = 0
    public var hotKeySamplingPercent = 1
    public var hotKeyWindowSeconds = 1
    public var watchdogMilliseconds = 0
    public var latencyMonitorThresholdMilliseconds = 0
    public var isLatencyTrackingOn = true
    public var largeKeyByteCount = 32 << 20
    public var trackingTableMaxKeys = 1_000_000
    public var latencyPercentiles: [Double] = [50, 99, 99.9]

    // Replies
    public var compatibleVersion = CompatibleVersion.redis72

    // Access
    public var requirePass: [UInt8] = []
    /// The path of the ACL file; empty if there is none.
    public var usersFile = ""
    public var requiresAuthenticatedBus = false
    public var denialLogLength = 128
    public var defaultChannels = DefaultChannels.nothing
    public var debugCommandPermission = Permission.no
    public var protectedConfigsPermission = Permission.no

    // Cluster
    public var isClusterEnabled = false
    /// Nil if the directive is not set (`DatabaseCounts`).
    public var clusterDatabases: Int?
    /// The first placement of a new cluster. Afterwards, the data decide.
    public var singleShardDatabases = DatabaseRanges()
    public var clusterConfigFile = "nodes.conf"
    public var clusterNodeTimeoutMilliseconds = 15_000
    /// The port of the cluster bus; 0 means `port` + 10000, or `tls.port` + 10000 with `tls-cluster`.
    public var clusterPort = 0
    public var clusterAnnounceIP = ""
    public var clusterAnnounceHostname = ""
    public var clusterAnnouncePort = 0
    public var clusterAnnounceBusPort = 0
    public var clusterPreferredEndpointType = PreferredEndpointType.ip
    public var clusterRequiresFullCoverage = true
    public var clusterAllowsReadsWhenDown = false
    public var clusterLinkSendBufferLimit = 0
    public var clusterBlacklistSeconds = 60
    public var clusterSeeds: [SeedNode] = []
    public var clusterSecret: [UInt8] = []
    public var autopilot = AutopilotOptions()
    /// A `RecoveryJournal`, or empty.
    public var recovery = ""
    public var singleShard = SingleShardOptions()
    public var gateway = GatewaySettings()
    public var archive = ArchiveSettings()
    public var standby = StandbySettings()
    public var cold = ColdSettings()
    public var typeDefaults = TypeDefaults()
    public var search = SearchDirectives()
    public var clusterSecretFile = ""
    /// The lines of `clusterSecretFile`, which the server reads.
    public var clusterSecretFileContent = SecretFile()
    /// A secret that members may use until they have the present one.
    public var previousClusterSecret: [UInt8] = []
    /// Whether members are cut off that have no secret yet.
    public var requiresClusterSecret = true
    public var clusterAnnounceNodename = ""
    public var clusterAnnounceTLSPort = 0
    public var clusterAnnounceClientIPv4 = ""
    public var clusterAnnounceClientIPv6 = ""
    public var clusterAnnounceClientPort = 0
    public var clusterAnnounceClientTLSPort = 0
    public var availabilityZone = ""
    public var clusterAllowsShardPubSubWhenDown = true
    /// How long a node may be silent before it is sent a PING; 0 means 3/8 of the node timeout.
    public var clusterPingIntervalMilliseconds = 0
    public var clusterReplicaNoFailover = false
    /// How old a replica's data may be for an election, in node timeouts beyond a basic allowance; 0 means any age.
    public var clusterReplicaValidityFactor = 10
    public var clusterManualFailoverTimeoutMilliseconds = 5000
    public var clusterAllowsReplicaMigration = true
    public var clusterMigrationBarrier = 1
    public var clusterVoters = ClusterVoters.primaries
    public var clusterPrimaryLease = true
    public var areSlotStatisticsOn = false
    /// The number of finished slot migrations that CLUSTER GETSLOTMIGRATIONS shows.
    public var slotMigrationLogLength = 1000
    /// A slot migration pauses writes when the unsent changes have at most this size; −1 means at once.
    public var slotMigrationPauseByteCount = 0
    /// The maximum rate at which a slot migration sends its snapshot; 0 means no limit.
    public var slotMigrationBytesPerSecond = 0
    public var migrationTasks = MigrationTaskSettings()
    /// Bytes per second; 0 means no limit.
    public var clusterHeartbeatBandwidth = 0

    // Persistence
    public var savePoints = [
        SavePoint(seconds: 3600, changes: 1), SavePoint(seconds: 300, changes: 100),
        SavePoint(seconds: 60, changes: 10_000),
    ]
    public var dumpFileName = "dump.rdb"
    public var dumpCompression = DumpCompression.yes
    public var hasDumpChecksum = true
    public var stopsWritesAfterFailedSave = true
    public var isAppendOnly = false
    public var appendFileName = "appendonly.aof"
    public var appendFolderName = "appendonlydir"
    public var appendSync = AppendSync.everySecond
    public var appendsTimestamps = false
    /// Whether the base of the append-only file is an RDB file, and not commands.
    public var hasRDBBase = true
    public var loadsTruncatedLog = true
    /// The growth of the append-only file since its last rewrite that triggers the next rewrite; 0 means never.
    public var rewriteGrowthPercent = 100
    public var rewriteMinimumSize = 64 << 20
    /// Whether old parts of the append-only file are kept.
    public var keepsLogHistory = false
    /// Whether syncs of the append-only file are skipped while a rewrite or another snapshot runs.
    public var skipsSyncDuringRewrite = false
    public var dumpVersionCheck = DumpVersionCheck.strict
    private var chosenDumpVersion: DumpVersion?
    /// Follows `compatibleVersion` until it is set.
    public var leastDumpVersion: DumpVersion {
        get { chosenDumpVersion ?? compatibleVersion.dumpVersion }
        set { chosenDumpVersion = newValue }
    }
    public var skipsModuleData = false
    /// The maximum memory, in bytes, of the entries that a snapshot has copied but not yet written.
    public var snapshotMemoryLimit = 1 << 30
    /// When a script has run this long, it can be killed, and clients that it blocks get the error BUSY; 0 means never.
    public var busyReplyThresholdMilliseconds = 5000
    /// The maximum memory of each Lua environment, in bytes.
    public var scriptMemoryLimit = 512 << 20
    /// Whether a script locks only the partitions of its declared keys, and lets its worker serve the other keys.
    public var runsScriptsConcurrently = false
    /// The pause after each key in a snapshot, in microseconds. It is meant for tests.
    public var saveDelayMicroseconds = 0
    /// The pause after each key that is loaded, in microseconds. −n means one microsecond after every n keys. It is
    /// meant for tests.
    public var loadDelayMicroseconds = 0

    // Key events
    public var keyspaceEvents: KeyspaceEvents = []

    // Replication
    public var primary: PrimaryAddress?
    public var primaryUser: [UInt8] = []
    public var primaryPassword: [UInt8] = []
    public var replicaAnnouncedHost = ""
    /// The port that INFO of the primary shows for this node; 0 means the listening port (`replicaPort`).
    public var replicaAnnouncedPort = 0
    public var isReplicaReadOnly = true
    public var replicaServesStaleData = true
    public var replicaIgnoresMaxMemory = true
    public var replicaIgnoresDiskErrors = false
    public var replicaFlushesLazily = true
    public var deletesSyncFiles = false
    public var replicatesMultipath = false
    public var delaysReplicationPackets = false
    public var propagationErrorBehavior = PropagationErrorBehavior.ignore
    /// Sentinel promotes the replica with the lowest priority, and never one with priority 0.
    public var replicaPriority = 100
    public var isReplicaAnnounced = true
    public var replicationTimeoutSeconds = 60
    public var replicaPingSeconds = 10
    public var snapshotLoading = SnapshotLoading.besideOldData
    public var isReplicationDiskless = true
    /// How long a primary waits for more replicas before it begins a snapshot for them.
    public var disklessDelaySeconds = 5
    /// The number of waiting replicas with which a snapshot begins at once; 0 means no limit.
    public var disklessReplicaLimit = 0
    public var backlogByteCount = 10 << 20
    public var backlogLifetimeSeconds = 3600
    /// Whether the append-only file is on with `appendfsync always`, so that replies wait for the disk.
    public var savesEachChange: Bool { isAppendOnly && appendSync == .always }
    /// The number of replicas that must have a write before it is acknowledged; 0 means that replies do not wait.
    public var replicaWriteQuorum: Int {
        get { min(configuredWriteQuorum, loweredWriteQuorum ?? .max) }
        set { configuredWriteQuorum = newValue }
    }
    /// The directive `replica-write-quorum`.
    package var configuredWriteQuorum = 0
    /// Set while a primary has too few replicas after a recovery. It is no directive.
    package var loweredWriteQuorum: Int?
    public var replicaWriteQuorumMilliseconds = 5000
    public var minReplicasToWrite = 0
    public var minReplicasMaxLagSeconds = 10

    // Directives that are valid only in a file or on the command line
    public internal(set) var renamedCommands: [RenamedCommand] = []
    /// The arguments of each `user` line, beginning with the name. They are checked only for duplicates.
    public internal(set) var users: [[[UInt8]]] = []
    /// The same for each `role` line.
    public internal(set) var roles: [[[UInt8]]] = []
    /// The directives, users and roles that included files have set at the start.
    var included: (directives: Set<String>, users: [[UInt8]], roles: [[UInt8]]) = ([], [], [])
    /// The arguments of each `loadmodule` line, beginning with the path.
    public internal(set) var modules: [[[UInt8]]] = []

    /// The values of the directives that are declared with `ignored`, by name. Missing values are at their defaults.
    var kept: [String: any Sendable] = [:]

    public init() {}

    /// The configuration with all default values.
    public static let standard = Configuration()
}
