// The text with which a primary of Redis 8 tells its replicas of a slot migration:
//
//     name:source:target:import:accumulate-buffer:0-10 20-30
//
// It is the value of `CLUSTER SYNCSLOTS CONF ASM-TASK`, and of an auxiliary field in a snapshot.

public struct MigrationNotice: Sendable {
    /// The name of the auxiliary field.
    public static let fieldName = "cluster-asm-task"

    public let name: NodeID
    public let source: NodeID
    public let target: NodeID
    public let isExport: Bool
    /// Nil while the migration is running.
    public let result: SlotMigrationState?
    public let ranges: SlotRanges
    private let stateName: String

    public init(
        name: NodeID,
        from source: NodeID,
        to target: NodeID,
        isExport: Bool,
        _ state: SlotMigrationState,
        _ ranges: SlotRanges
    ) {
        (self.name, self.source, self.target, self.isExport, self.ranges) = (name, source, target, isExport, ranges)
        (result, stateName) = (state.isFinal ? state : nil, state.taskName(isExport: isExport))
    }

    /// Nil if the text is not valid. Fields after the sixth are ignored.
    public init?(_ text: String) {
        let fields = text.split(separator: ":", omittingEmptySubsequences: false)
        guard fields.count >= 6, let name = NodeID(fields[0]), let source = NodeID(fields[1]),
            let target = NodeID(fields[2]), ["import", "migrate"].contains(fields[3]),
            let ranges = SlotRanges(fields[5].split(separator: " ")), !ranges.ranges.isEmpty
        else { return nil }
        (self.name, self.source, self.target, self.ranges) = (name, source, target, ranges)
        (isExport, stateName) = (fields[3] == "migrate", String(fields[4]))
        result =
            switch stateName {
            case "completed": .succeeded
            case "failed", "canceled": .failed
            default: nil
            }
    }

    /// The command for the replication stream.
    public var command: [String] {
        let text = "\(name):\(source):\(target):\(isExport ? "migrate" : "import"):\(stateName):\(ranges)"
        return ["CLUSTER", "SYNCSLOTS", "CONF", "ASM-TASK", text]
    }
}

extension SlotMigrationState {
    /// The name of the nearest state of Redis, as CLUSTER MIGRATION STATUS shows it.
    public func taskName(isExport: Bool) -> String {
        switch self {
        case .connecting: isExport ? "wait-rdbchannel" : "connecting"
        case .readsAuthenticationReply: "auth-reply"
        case .readsReply: "syncslots-reply"
        case .waitsForSnapshot: "wait-bgsave-start"
        case .sendsSnapshot: "send-bulk-and-stream"
        case .sendsChanges: "send-stream"
        case .waitsForPause: "handoff-prep"
        case .isPaused: "handoff"
        case .waitsForSource: "init-rdbchannel"
        case .receivesSnapshot, .followsPrimary: "accumulate-buffer"
        case .receivesChanges, .requestsOwnership: "wait-stream-eof"
        case .isGranted: isExport ? "stream-eof" : "takeover"
        case .succeeded: "completed"
        case .cleansUp, .cancelled, .failed: "failed"
        }
    }
}
