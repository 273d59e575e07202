// The kinds of problems that `apus cluster`, the console and the metric `apus_finding` name.

package enum FindingKind: String, Sendable, Encodable {
    package enum Severity: String, Sendable, Encodable {
        /// Clients or changes of the cluster may fail now.
        case error
        /// The cluster works, but a failure or a failover would hurt.
        case warning
    }

    // A node knows these about itself.
    case failingDisk = "failing-disk"
    case failedSave = "failed-save"
    case slowDisk = "slow-disk"
    case slowReplicas = "slow-replicas"
    case slowRequests = "slow-requests"
    case slowReader = "slow-reader"
    case largeKey = "large-key"
    case manyClients = "many-clients"
    case sickDisk = "sick-disk"
    case stallingProcess = "stalling-process"
    case outOfMemory = "out-of-memory"
    case nearlyFull = "nearly-full"
    case fullDatabase = "full-database"
    case nearlyFullDatabase = "nearly-full-database"
    case tooFewReplicas = "too-few-replicas"
    case loading
    case slowScript = "slow-script"
    case paused
    case tooManyClients = "too-many-clients"
    case staleReplica = "stale-replica"
    case divergedReplica = "diverged-replica"
    case unlinkedReplica = "unlinked-replica"
    case forgottenNode = "forgotten-node"
    case clusterDown = "cluster-down"
    case undecidedHandOver = "undecided-handover"
    case stuckTransaction = "stuck-transaction"
    case noReplica = "no-replica"
    case noElectableReplica = "no-electable-replica"
    case tooFewVoters = "too-few-voters"
    case openBus = "open-bus"
    case failingArchive = "failing-archive"
    case archiveGap = "archive-gap"
    case commentAsSecret = "comment-as-secret"
    case differentSecret = "different-secret"
    case riskySetting = "risky-setting"
    case unfinishedRecovery = "unfinished-recovery"
    case lostData = "lost-data"
    case lostWrites = "lost-writes"
    case dataSetAside = "data-set-aside"
    case loweredQuorum = "lowered-quorum"
    case misplacedKeys = "misplaced-keys"
    case outdatedPlacement = "outdated-placement"
    case contendedKeys = "contended-keys"
    case failingStandby = "failing-standby"
    case superseded

    // Only a survey of all nodes shows these.
    case unreachableNode = "unreachable-node"
    case uncoveredSlots = "uncovered-slots"
    case openSlot = "open-slot"
    case strandedKeys = "stranded-keys"
    case disagreement
    case unknownNode = "unknown-node"
    case oneZone = "one-zone"
    case oneHost = "one-host"
    case differentSetting = "different-setting"
    case differentUser = "different-user"
    case differentLibrary = "different-library"
    case unchecked

    package var severity: Severity {
        switch self {
        case .failingDisk, .outOfMemory, .tooFewReplicas, .loading, .slowScript, .paused, .tooManyClients,
            .staleReplica, .divergedReplica, .forgottenNode, .clusterDown, .undecidedHandOver, .unreachableNode,
            .uncoveredSlots, .openSlot, .strandedKeys, .disagreement, .unknownNode, .stuckTransaction, .misplacedKeys,
            .unfinishedRecovery, .superseded, .fullDatabase, .lostData, .differentSecret:
            .error
        case .slowReplicas, .slowRequests, .slowReader, .largeKey, .manyClients, .lostWrites: .warning
        case .failedSave, .slowDisk, .unlinkedReplica, .noReplica, .noElectableReplica, .tooFewVoters, .oneZone,
            .oneHost, .differentSetting, .differentUser, .differentLibrary, .unchecked, .openBus, .failingArchive,
            .riskySetting, .commentAsSecret, .archiveGap, .outdatedPlacement, .contendedKeys, .failingStandby,
            .sickDisk, .stallingProcess, .nearlyFull, .nearlyFullDatabase, .loweredQuorum, .dataSetAside:
            .warning
        }
    }

    /// Whether less than a fifth of a limit is left.
    package static func isNearlyFull(roomBytes: Int, limitBytes: Int) -> Bool {
        limitBytes > 0 && roomBytes < limitBytes / 5
    }

    /// Whether so little of `maxmemory` is left that the buffers of the next clients use it up.
    package static func isMemoryFull(roomBytes: Int, limitBytes: Int) -> Bool {
        limitBytes > 0 && roomBytes < min(limitBytes / 50, 256 << 10)
    }
}
