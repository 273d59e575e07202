// Finds out which of the transactions that are open in a cut were decided before it.
//
// A decision never has an earlier time than its intents. So only the end of each log is read a second time.

internal import ApusArchive
internal import ApusLogFormat
internal import ApusPersistence
internal import ApusProtocol
internal import ApusTransactions

struct Decisions {
    private let archive: Archive
    private let cut: Cut
    /// All decisions from `start` on were read.
    private var start = Int64.max
    private var found: [TransactionID: CommitDecision] = [:]

    init(in cut: Cut, of archive: Archive) { (self.cut, self.archive) = (cut, archive) }

    /// - Parameter time: one at which the transaction was not decided yet.
    mutating func decision(of id: TransactionID, since time: Int64) throws -> CommitDecision? {
        if time < start {
            // The intents of the next shards are usually as young.
            start = time - 1000
            for part in cut.parts { try read(part.route) }
        }
        return found[id]
    }

    private mutating func read(_ route: ReplayRoute) throws {
        if start <= route.base.time { for record in try archive.head(of: route.base).records { follow(record) } }
        for leg in route.legs where leg.run.time >= start {
            let reader = LogReader(archive: archive, leg: leg)
            try reader.read(from: reader.offset(before: start) ?? leg.offsets.lowerBound, until: cut.time) {
                if case .record(let record) = $0 { follow(record) }
            }
        }
    }

    private mutating func follow(_ record: Record) {
        if case .decision(let decision) = record { found[decision.id] = decision }
        if case .forget(let id) = record { found[id] = nil }
    }
}

extension Archive {
    /// Returns the open transactions and the settings, which stand among the first fields of a base.
    func head(of base: ArchivedTimeline.Base) throws -> (
        records: [Record], settings: ReplaySettings?, memoryLimit: Int?
    ) {
        var memoryLimit: Int?
        var (rules, records, settings) = (RDBReadingRules(), [Record](), ReplaySettings?.none)
        rules.skipsModuleData = true
        let reader = RDBFileReader(rules)
        for name in base.parts {
            try read(name).withBytes(reader.append)
            while let item = try reader.next() {
                switch item {
                case .fact(let field, let value) where field.text == Record.name:
                    switch value.withBytes({ LogRecord($0) }) {
                    case .transaction(let record): records.append(record)
                    case .unreadable: throw ArchiveError(unreadableTransactionIn: name)
                    default: continue
                    }
                case .fact(let field, let value) where field.text == ReplaySettings.recordName:
                    settings = value.withBytes { ReplaySettings(record: $0) }
                case .fact(let field, let value) where field.text == ReplaySettings.memoryLimitName:
                    memoryLimit = Int(value.text).map { max(1, $0) }
                case .database, .end: return (records, settings, memoryLimit)
                default: continue
                }
            }
        }
        return (records, settings, memoryLimit)
    }
}
