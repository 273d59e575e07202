// Errors of CLUSTER commands. Their texts follow those of Redis and Valkey, without the leading `-ERR `.

public enum ClusterError: Error, Equatable, Sendable {
    case invalidBasePort(String)
    case invalidBusPort(String)
    case invalidNodeAddress(String)
    case invalidSlot
    case slotBusy(Int)
    case slotUnassigned(Int)
    case slotGivenTwice(Int)
    case reversedRange(start: Int, end: Int)
    case databaseNotEmpty
    case setSlotOnReplica
    case notSlotOwner(Int)
    case alreadySlotOwner(Int)
    case unknownSlotPeer(String)
    case targetIsMyself
    case targetNotPrimary
    case slotHoldsKeys(Int)
    case unknownNode(String)
    case cannotForgetMyself
    case cannotForgetPrimary
    case notPrimary
    case otherNodesKnown
    case configEpochSet
    case invalidConfigEpoch(Int64)
    case resetWithKeys
    case failoverOnPrimary
    case primaryUnknown
    case primaryDown
    case cannotSave
    case cannotReplicateMyself
    case cannotReplicateReplica
    case notEmptyEnoughToReplicate
    case secondShard
    case ownerLacksPlacement

    // Atomic slot migration
    case syntax
    case migrationOnReplica
    case migrationAfterRestart
    case manualImport
    case manualExport
    case importIsRunning
    case exportIsRunning
    case noRanges
    case rangeWithoutEnd
    case reversedMigrationRange(start: Int, end: Int)
    case overlappingRange(ClosedRange<Int>, ClosedRange<Int>)
    case overlappingMigrations
    case slotWithoutOwner(Int)
    case severalOwners
    case slotsOfOtherNode
    case slotIsMoving(Int)
    case slotIsImported
    case invalidNodeName(String)
    case unknownNodeName(String)
    case targetIsThisNode
    case unknownSource
    case otherTarget
    case otherOwner
    case noMigrations
    case unknownMigration

    // CLUSTER MIGRATION
    case taskOnReplica
    case taskWithOpenSlots
    case overlappingTask(ClosedRange<Int>)
    case taskSlotWithoutOwner(Int)
    case taskWithSeveralSources
    case taskForOwnSlots
    case taskForForeignSlots
    case taskTargetNotPrimary(NodeID)
    case unknownTaskTarget(String)
    case unknownTaskOption(String)
    case importBesideTask
    case exportBesideTask
    case invalidTaskID
    case otherKindOfTarget
    case noTask
    case onlyForMigration
    case noDescriptors

    /// The text says why the autopilot cannot do it.
    case autopilot(String)

    public var text: String {
        switch self {
        case .invalidBasePort(let text): "Invalid TCP base port specified: \(text)"
        case .invalidBusPort(let text): "Invalid TCP bus port specified: \(text)"
        case .invalidNodeAddress(let text): "Invalid node address specified: \(text)"
        case .invalidSlot: "Invalid or out of range slot"
        case .slotBusy(let slot): "Slot \(slot) is already busy"
        case .slotUnassigned(let slot): "Slot \(slot) is already unassigned"
        case .slotGivenTwice(let slot): "Slot \(slot) specified multiple times"
        case .reversedRange(let start, let end): "start slot number \(start) is greater than end slot number \(end)"
        case .databaseNotEmpty: "DB must be empty to perform CLUSTER FLUSHSLOTS."
        case .setSlotOnReplica: "Please use SETSLOT only with masters."
        case .notSlotOwner(let slot): "I'm not the owner of hash slot \(slot)"
        case .alreadySlotOwner(let slot): "I'm already the owner of hash slot \(slot)"
        case .unknownSlotPeer(let id): "I don't know about node \(id)"
        case .targetIsMyself: "Target node is myself"
        case .targetNotPrimary: "Target node is not a master"
        case .slotHoldsKeys(let slot):
            "Can't assign hashslot \(slot) to a different node while I still hold keys for this hash slot."
        case .unknownNode(let id): "Unknown node \(id)"
        case .cannotForgetMyself: "I tried hard but I can't forget myself..."
        case .cannotForgetPrimary: "Can't forget my master!"
        case .notPrimary: "The specified node is not a master"
        case .otherNodesKnown:
            "The user can assign a config epoch only when the node does not know any other node."
        case .configEpochSet: "Node config epoch is already non-zero"
        case .invalidConfigEpoch(let epoch): "Invalid config epoch specified: \(epoch)"
        case .resetWithKeys: "CLUSTER RESET can't be called with master nodes containing keys"
        case .failoverOnPrimary: "You should send CLUSTER FAILOVER to a replica"
        case .primaryUnknown: "I'm a replica but my master is unknown to me"
        case .primaryDown: "Master is down or failed, please use CLUSTER FAILOVER FORCE"
        case .cannotSave: "This change needs nodes.conf, which cannot be saved now"
        case .cannotReplicateMyself: "Can't replicate myself"
        case .cannotReplicateReplica: "I can only replicate a master, not a replica."
        case .notEmptyEnoughToReplicate: "To set a master the node must be empty and without assigned slots."
        case .ownerLacksPlacement:
            "The cluster has single-shard-databases, so a node needs Apus 1.3 or later before it gets slots."
        case .secondShard:
            "cluster-allow-cross-slot keeps this cluster at one shard, because commands may use keys of any slots."

        case .syntax: "syntax error"
        case .migrationOnReplica: "Slot migration can only be used on primary nodes."
        case .migrationAfterRestart: "This node may have lost changes in its restart, and waits for its replicas."
        case .manualImport: "Slots are being manually imported"
        case .manualExport: "Slots are being manually migrated"
        case .importIsRunning: "Slot import in progress."
        case .exportIsRunning: "Slot export in progress."
        case .noRanges: "No slot ranges specified"
        case .rangeWithoutEnd: "No end slot for final slot range"
        case .reversedMigrationRange(let start, let end):
            "Start slot number \(start) is greater than end slot number \(end)."
        case .overlappingRange(let range, let earlier):
            "Slot range \(range.lowerBound)-\(range.upperBound) overlaps with previous range "
                + "\(earlier.lowerBound)-\(earlier.upperBound)."
        case .overlappingMigrations: "Slot ranges in migrations overlap"
        case .slotWithoutOwner(let slot): "Slot \(slot) has no node served."
        case .severalOwners: "Requested slots span multiple shards"
        case .slotsOfOtherNode: "Slots are not served by this node."
        case .slotIsMoving(let slot): "I am already migrating slot \(slot)."
        case .slotIsImported: "Slot is already being imported on the target by a different migration"
        case .invalidNodeName(let name): "Invalid node name: \(name)"
        case .unknownNodeName(let name): "Unknown node name: \(name)"
        case .targetIsThisNode: "Target node can not be this node."
        case .unknownSource: "Target node does not know the source node"
        case .otherTarget: "This node is not the target node"
        case .otherOwner: "Target node does not agree about current slot ownership"
        case .noMigrations: "No migrations ongoing"
        case .unknownMigration: "No such slot migration job"

        case .taskOnReplica: "slot migration not allowed on replica."
        case .taskWithOpenSlots: "all slot states must be STABLE to start a slot migration task."
        case .overlappingTask(let range):
            "overlapping import exists for slot range: \(range.lowerBound)-\(range.upperBound)"
        case .taskSlotWithoutOwner(let slot): "slot has no owner: \(slot)"
        case .taskWithSeveralSources: "slots belong to different source nodes"
        case .taskForOwnSlots: "this node is already the owner of the slot range"
        case .taskForForeignSlots: "This node is not the owner of the slots"
        case .taskTargetNotPrimary(let id): "Destination node \(id) is not a master"
        case .unknownTaskTarget(let name): "Node \(name.prefix(128)) not found in cluster"
        case .unknownTaskOption(let name): "Unknown option \(name.prefix(128))"
        case .importBesideTask: "another ASM task is already in progress"
        case .exportBesideTask: "Another ASM task is already in progress"
        case .invalidTaskID: "Invalid task id"
        case .otherKindOfTarget: "The request does not fit the kind of server that the destination node runs"
        case .noTask: "No slot migration task in progress"
        case .onlyForMigration: "This connection can only be used for a slot migration"
        case .noDescriptors: "This node has no free descriptors"

        case .autopilot(let reason): reason
        }
    }
}
