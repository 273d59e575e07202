// Compares the end of the lost shards' logs with the logs of the others, to find the transactions that lie across it.

internal import ApusAdmin
internal import ApusArchive
internal import ApusCluster
internal import ApusCommands
internal import ApusEngine
internal import ApusLogFormat
internal import ApusNodeCommands
internal import ApusProtocol
internal import ApusSystem
internal import ApusTransactions

struct TransactionSearch {
    /// An intent is at most so much older than its decision.
    private static let marginMilliseconds: Int64 = 120_000

    private var reader: ArchiveReader
    private let state: SourceState
    private var found: LostTransactions
    /// The transactions that were decided within the state, so that it has all their lost parts.
    private var decided: Set<TransactionID> = []
    /// The number of lost participants whose intents are within the state.
    private var intentCounts: [TransactionID: Int] = [:]
    /// The keys of a participant, for the transactions whose home has changed none.
    private var intentKeys: [TransactionID: [[UInt8]]] = [:]

    init(in reader: ArchiveReader, for state: SourceState, open: [Record]) {
        (self.reader, self.state, found) = (reader, state, LostTransactions(of: state.slots, open: open))
    }

    mutating func run() throws -> LostTransactions {
        guard state.slots.count < slotCount, let cut = try reader.resolvedCut(at: state.logicalTime) else {
            return found
        }
        let start = max(0, cut.time - Self.marginMilliseconds)
        for leg in try reader.archive.log(
            of: Array(reader.catalog.timelines.values),
            during: start...LogicalClock.limit
        ).flatMap(\.legs) {
            do { try read(LogReader(archive: reader.archive, leg: leg), until: cut.time) } catch let error
                as ArchiveError where error.badObject != nil
            {
                reader.reporter.note("Warning: \(error) The plan may not name all transactions.")
                found.lacksLog = true
            }
        }
        var older = Decisions(in: cut, of: reader.archive)
        for id in found.orphans.keys { if let decision = try older.decision(of: id, since: 0) { found.note(decision) } }
        for (id, decision) in found.decisions
        where intentCounts[id] ?? 0 >= decision.writeSets.count(where: { state.slots.contains($0.participant.slot) }) {
            decided.insert(id)
        }
        for id in decided { found.noteWhole(id) }
        found.addKeys(intentKeys)
        return found
    }

    private mutating func read(_ log: LogReader, until end: Int64) throws {
        guard let offset = try log.offsetOfFirstMark() else { return }
        var (time, open) = (Int64(0), [TransactionID: Intent]())
        // A commit has its changes and its release in one MULTI. An abort has no changes.
        var (isInUnit, hasChanges, keys) = (false, false, [[UInt8]]())
        try log.read(from: offset, until: state.lossTime ?? .max) { entry in
            switch entry {
            case .time(let marked): time = marked
            case .control(let verb, _) where verb == .multi || verb == .exec:
                (isInUnit, hasChanges, keys) = (verb == .multi, false, [])
            case .change(let change):
                hasChanges = isInUnit
                if isInUnit { keys += Self.keys(of: change.words) }
            case .record(.intent(let intent)):
                if time > end { intentKeys[intent.id] = intent.keys.map(\.bytes) }
                let isNew = open.updateValue(intent, forKey: intent.id) == nil
                if isNew, time <= end, state.slots.contains(intent.participant.slot) {
                    intentCounts[intent.id, default: 0] += 1
                }
            case .record(.release(let id)):
                guard let intent = open.removeValue(forKey: id), hasChanges, time > end else { return }
                if state.slots.contains(intent.homeSlot), !state.slots.contains(intent.participant.slot) {
                    found.noteCommit(of: intent)
                }
            case .record(.decision(let decision)):
                if time <= end { decided.insert(decision.id) }
                if !state.slots.contains(decision.homeSlot) { found.note(decision, keys: keys) }
            default: break
            }
        }
    }

    private static func keys(of words: Arguments) -> [[UInt8]] {
        guard let command = CommandFamilies.standardTable.command(recordedAs: words), command.arity.allows(words.count)
        else { return [] }
        var keys: [[UInt8]] = []
        command.forEachKey(in: words) { keys.append(words[$0].array) }
        return keys
    }
}
