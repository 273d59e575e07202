// The records that a PING carries in the replication stream, the append-only file and the archive. Redis and Valkey ignore them.
//
// Each record begins with the name of its kind. The type of its content has the layout of the rest.

package import ApusArchive
internal import ApusCommands
package import ApusEngine
package import ApusProtocol
package import ApusTransactions

package enum LogRecord: Sendable {
    package enum Kind: Sendable {
        case mark, context, placement, settings, unloggedChange, move, standby, transaction, definitions, position
    }

    case mark(Mark)
    case context(MarkContext)
    case placement(PlacementRule)
    case settings(ReplaySettings)
    /// The primary has a change from here on that its log lacks.
    case unloggedChange
    /// The next change only moves a key within the cluster.
    case move
    case standby(StandbyRecord)
    case transaction(Record)
    /// The indexes of a cluster, as in nodes.conf.shared. Only the append-only file has this record.
    case definitions([UInt8])
    /// The shard and the timeline of the data in a file. The replication stream does not have this record.
    case position(PositionRecord)
    /// The content is damaged, or from a newer version. Each reader decides whether it can go on without it.
    case unreadable(Kind)

    /// The whole record, and the name of the AUX field with the same meaning in an RDB file.
    package static let unloggedChangeName = "apus-unlogged-change"
    package static let definitionsName = "apus-definitions"

    /// Returns nil if the bytes are of no known kind.
    package init?(_ bytes: Bytes) {
        guard let kind = Kind(of: bytes) else { return nil }
        self = Self.content(of: bytes, as: kind) ?? .unreadable(kind)
    }

    private static func content(of bytes: Bytes, as kind: Kind) -> LogRecord? {
        switch kind {
        case .mark: Mark(bytes).map { .mark($0) }
        case .context: MarkContext(bytes).map { .context($0) }
        case .placement: PlacementRule(record: bytes).map { .placement($0) }
        case .settings: ReplaySettings(record: bytes).map { .settings($0) }
        case .unloggedChange: .unloggedChange
        case .move: .move
        case .standby: (try? StandbyRecord(bytes)).map { .standby($0) }
        case .transaction: (try? Record(bytes)).map { .transaction($0) }
        case .definitions: .definitions(bytes[definitionsName.utf8.count..<bytes.count].array)
        case .position: PositionRecord(bytes).map { .position($0) }
        }
    }
}

extension LogRecord.Kind {
    /// Tells the kind without decoding the content. The frequent kinds come first.
    package init?(of bytes: Bytes) {
        if bytes.begins(with: Record.name) {
            self = PlacementRule(record: bytes) == nil ? .transaction : .placement
        } else if bytes.begins(with: Mark.name) {
            self = .mark
        } else if bytes.begins(with: MarkContext.name) {
            self = .context
        } else if bytes.begins(with: ReplaySettings.recordName) {
            self = .settings
        } else if bytes.begins(with: Call.moveRecord) {
            self = .move
        } else if StandbyRecord.isOne(bytes) {
            self = .standby
        } else if bytes.begins(with: LogRecord.definitionsName) {
            self = .definitions
        } else if bytes.begins(with: PositionRecord.name) {
            self = .position
        } else if bytes.count == LogRecord.unloggedChangeName.utf8.count,
            bytes.begins(with: LogRecord.unloggedChangeName)
        {
            self = .unloggedChange
        } else {
            return nil
        }
    }

    /// Returns nil for a command that carries no record.
    package init?(carriedBy words: Arguments) {
        guard words.count == 2, words[0].isWord("PING") else { return nil }
        self.init(of: words[1])
    }
}
