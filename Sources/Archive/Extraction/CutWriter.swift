// Rebuilds the shards of a cut one after the other, and writes them as a backup.

internal import ApusAdmin
internal import ApusArchive
internal import ApusCluster
internal import ApusCommands
internal import ApusConfiguration
internal import ApusCoordination
internal import ApusFeed
internal import ApusLogFormat
internal import ApusProtocol
internal import ApusStorage
internal import ApusSystem
internal import ApusTransactions
internal import Synchronization

struct CutWriter {
    var laterDecisions: [TransactionID: CommitDecision] = [:]
    /// See `ArchiveReader.isForRecovery`.
    var isForRecovery = false
    /// Nil for a backup.
    var purpose: CopyPurpose?
    private let archive: Archive
    private let catalog: Catalog
    private let cut: Cut
    private let wallTime: Int64
    private let reporter: any Reporter
    private let progress: ProgressCounter
    private let space: ScratchSpace
    private var decisions: Decisions
    /// The settings for a log that does not name its own, such as a log of 1.2.
    private let assumedSettings: ReplaySettings

    init(
        _ cut: Cut,
        _ catalog: Catalog,
        _ archive: Archive,
        _ reporter: any Reporter,
        space: ScratchSpace,
        renamings: [(old: String, new: String)] = []
    ) {
        self.space = space
        assumedSettings = ReplaySettings(renamings: renamings)
        (self.cut, self.catalog, self.archive, self.reporter) = (cut, catalog, archive, reporter)
        (wallTime, decisions) = (catalog.wallTime(at: cut.time), Decisions(in: cut, of: archive))
        let names = cut.parts.flatMap { part in
            part.route.base.parts
                + part.route.legs.flatMap {
                    LogReader(archive: archive, leg: $0).names(from: $0.offsets.lowerBound, until: cut.time)
                }
        }
        let total = names.reduce(0) { $0 + min($1.range?.count ?? .max, ObjectName.partByteCount) }
        progress = ProgressCounter(title: "Replaying the archive", total: total, unit: "bytes", reporter)
    }

    /// - Parameter folder: nil to discard the files.
    mutating func write(into folder: BackupFolder?) throws -> BackupManifest {
        let definitions = try cut.parts.map(definitions)
        let table = try SharedTable(merging: definitions.compactMap(\.self))
        // A slot that moves key by key goes into the file of its source.
        let moved = try cut.parts.filter { !$0.importing.isEmpty }.map { try movedKeys(of: $0) }
        let (parts, wallTime) = (cut.parts.filter { !$0.slots.isEmpty }, wallTime)
        let shards = try parts.enumerated().map { index, part in
            let file = try ShardFile(number: index + 1, in: folder)
            let keyCount: Int
            // The node is freed while the disk and the digest catch up.
            do {
                let node = try rebuild(part)
                for (slots, keys) in moved where slots.overlaps(part.slots) {
                    try node.load { try keys.withBytes($0.append) }
                }
                // Without a table, the indexes of the base stay.
                if definitions.contains(where: { $0 != nil }) { try node.adopt(table) }
                keyCount = node.dump(part.slots, aliveAt: wallTime, hasDefinitions: true) { file.write($0) }
            }
            reporter.note("Shard \(index + 1) of \(parts.count) has \(counted(keyCount, "key")).")
            // A manifest names each slot, also if the cut has only some.
            return try file.finish(
                slots: index > 0
                    ? part.slots : parts.dropFirst().reduce(SlotSet(0..<slotCount)) { $0.subtracting($1.slots) },
                node: "archive",
                product: "\(Product.name) \(Product.version)",
                keyCount: keyCount
            )
        }
        var manifest = BackupManifest(unixMilliseconds: wallTime, shards: shards)
        if let users = zip(cut.parts, definitions).first(where: { !$0.0.slots.isEmpty })?.1?.users {
            try folder?.add(users: users, to: &manifest)
        }
        try folder?.complete(with: manifest)
        if !isForRecovery, folder != nil, parts.reduce(0, { $0 + $1.slots.count }) == slotCount {
            noteSettings(in: table)
        }
        return manifest
    }

    /// Passes each shard to `output` as an RDB file, with nil after it. Returns the intents that are open.
    ///
    /// The keys that are imported one by one come first, so that the keys of their source replace them.
    ///
    /// - Parameter releases: gives the changes of some open intents of a timeline.
    func export(
        to output: @escaping @Sendable (Bytes?) throws -> Void,
        releases: (Set<TransactionID>, TimelineID) throws -> [FeedChange]
    ) throws -> [TimelineID: Set<TransactionID>] {
        var (decisions, open) = (decisions, [TimelineID: Set<TransactionID>]())
        func rebuild(_ part: Cut.Part, observer: (LogReader.Entry, CommandTable) -> Void = { _, _ in }) throws
            -> ScratchNode
        {
            let ((node, intents), timeline) = (
                try replay(part, observer: observer), part.route.legs.last?.timeline.id ?? 0
            )
            let decided = try intents.filter {
                try purpose != .standby && decisions.decision(of: $0.intent.id, since: $0.since) != nil
            }.map(\.intent.id)
            open[timeline] = Set(intents.map(\.intent.id)).subtracting(decided)
            if !decided.isEmpty { try node.run(releases(Set(decided), timeline)) }
            return node
        }
        func pass(_ slots: SlotSet, of node: ScratchNode, without departed: [ImportedWrites] = [], hasDefinitions: Bool)
            throws
        {
            guard !node.hasPartialCopy else { throw PartialCopy() }
            let failure = Mutex<(any Error)?>(nil)
            _ = node.dump(
                slots,
                without: departed,
                aliveAt: .min,
                hasDefinitions: hasDefinitions || purpose == .standby
            ) { piece in
                guard failure.withLock({ $0 == nil }) else { return }
                do { try output(piece) } catch { failure.withLock { $0 = error } }
            }
            if let error = failure.withLock({ $0 }) { throw error }
            try output(nil)
        }
        let departed = try cut.parts.filter { !$0.importing.isEmpty }.map { part in
            var writes = ImportedWrites(in: part.importing, since: cut.time - Catalog.toleranceMilliseconds)
            try pass(part.importing, of: rebuild(part) { writes.follow($0, $1) }, hasDefinitions: false)
            return writes
        }
        for part in cut.parts {
            let node = try rebuild(part)
            if purpose == .comparison, part.slots.contains(0), let definitions = try definitions(of: part) {
                try node.adopt(SharedTable(merging: [definitions]))
            }
            try pass(part.slots, of: node, without: departed, hasDefinitions: part.slots.contains(0))
        }
        return open
    }

    /// A restore does not apply them, because the new cluster may have other machines. None of them is a secret.
    private func noteSettings(in table: SharedTable) {
        let pairs = table.values(of: .setting).filter {
            ![RecoveryJournal.directive, StandbySettings.sourceDirective].contains($0.0.text)
        }.compactMap { name, value in value.map { [name.text, $0.text] } }.sorted { $0[0] < $1[0] }
        guard !pairs.isEmpty else { return }
        reporter.note(
            "A restore changes no setting. A new cluster gets the shared settings of this time with: "
                + "`apus cluster call -- CONFIG SET \(pairs.joined().map(shellWord).joined(separator: " "))`"
        )
    }

    private mutating func movedKeys(of part: Cut.Part) throws -> (SlotSet, [UInt8]) {
        let file = Mutex<[UInt8]>([])
        _ = try rebuild(part).dump(part.importing, aliveAt: wallTime, hasDefinitions: false) { bytes in
            let piece = bytes.array
            file.withLock { $0 += piece }
        }
        return (part.importing, file.withLock { $0 })
    }

    private mutating func rebuild(_ part: Cut.Part) throws -> ScratchNode {
        let (node, intents) = try replay(part)
        if node.hasPartialCopy {
            reporter.note("Warning: a shard lacks data, because it was copying its source as a standby at that time.")
        }
        // Open transactions have no key in common, so their order does not matter.
        for (intent, since) in intents {
            if let decision = try laterDecisions[intent.id] ?? decisions.decision(of: intent.id, since: since) {
                try node.complete(intent, by: decision)
            }
        }
        return node
    }

    private func replay(_ part: Cut.Part, observer: (LogReader.Entry, CommandTable) -> Void = { _, _ in }) throws
        -> (node: ScratchNode, open: [(intent: Intent, since: Int64)])
    {
        let notes = part.route.legs.flatMap(\.timeline.notes)
        let head = try self.archive.head(of: part.route.base)
        let byteCount = part.route.legs.flatMap(\.run.segments).reduce(
            part.route.base.parts.count * ObjectName.partByteCount
        ) {
            $0 + min($1.range.count, ObjectName.partByteCount)
        }
        let limit = space.memoryLimit(forReplayOf: byteCount, primaryLimit: head.memoryLimit)
        let node = try ScratchNode(
            databaseCount: notes.map(\.databaseCount).max() ?? 1,
            memoryLimit: limit,
            tierFolder: space.folder,
            dumpVersion: purpose == nil || purpose == .comparison ? nil : .redis88
        )
        var archive = self.archive
        if limit > 0 { archive.readAheadByteLimit = min(archive.readAheadByteLimit, limit / 16) }
        var (time, intents) = (Int64(0), [TransactionID: (intent: Intent, since: Int64)]())
        func follow(_ record: Record) {
            if case .intent(let intent) = record { intents[intent.id] = (intent, intents[intent.id]?.since ?? time) }
            if case .release(let id) = record { intents[id] = nil }
        }
        head.records.forEach(follow)
        try node.adopt(head.settings ?? assumedSettings)
        try load(part.route.base, from: archive, into: node)
        var database: Int?
        for leg in part.route.legs {
            database = try LogReader(archive: archive, leg: leg, assumedSettings: assumedSettings).read(
                from: leg.offsets.lowerBound,
                until: cut.time,
                database: database,
                onObject: progress.add
            ) { entry in
                observer(entry, node.commands)
                switch entry {
                case .time(let marked): time = marked
                case .settings(let settings): try node.adopt(settings)
                case .unloggedChange:
                    reporter.note(
                        "Warning: since \(WallTime(catalog.wallTime(at: time))), a primary had changes that it hid from its replicas, as redis.set_repl does. The backup lacks them, too."
                    )
                case .placement: break
                case .partialCopy(let isPartial): node.hasPartialCopy = isPartial
                case .record(let record): follow(record)
                case .change(let change): try node.run(change.words)
                case .control(_, let words): try node.run(words)
                }
            }
            try node.finishLog()
        }
        return (node, intents.values.sorted { $0.since < $1.since })
    }

    private func load(_ base: ArchivedTimeline.Base, from archive: Archive, into node: ScratchNode) throws {
        guard !base.parts.isEmpty else {
            let file = try archive.read(ObjectName(.definitions, of: base.timeline, at: base.time))
            return try node.begin(with: SharedTable(merging: [file.withBytes(Definitions.init)]))
        }
        try node.load { loader in
            try archive.fetch(base.parts) { _, content in
                try content.get().withBytes(loader.append)
                progress.add(ObjectName.partByteCount)
                return true
            }
        }
    }

    private func definitions(of part: Cut.Part) throws -> Definitions? {
        let timelines = part.route.legs.map(\.timeline)
        let wanted = ObjectName(
            .definitions,
            of: timelines[timelines.count - 1].id,
            at: max(part.note.definitionsTime, part.route.base.time)
        )
        let names = timelines.flatMap { $0.definitions.filter { $0.time <= cut.time } }
        var name = names.last ?? wanted
        if name.time < wanted.time {
            // A replica has the log of its primary, but not this object.
            if catalog.timelines.values.contains(where: { $0.origin?.parent == wanted.timeline }),
                name.time >= part.route.base.time
            {
                reporter.note(
                    "Warning: a primary was replaced before it had uploaded \(wanted), so its users and indexes are those of \(WallTime(catalog.wallTime(at: name.time)))."
                )
            } else {
                name = wanted
            }
        }
        guard isForRecovery else { return try archive.read(name).withBytes(Definitions.init) }
        return try archive.newestDefinitions(
            among: names.filter { $0 != name && $0.time >= part.route.base.time } + [name],
            reporter
        )
    }
}

package enum CopyPurpose {
    /// Open transactions stay open, and each file has the functions. The files have the format whose payloads keep all
    /// parts of a stream.
    case standby
    /// Each transaction that was decided is whole, as at a cursor. Only the owner of slot 0 gives the functions.
    case feed
    /// As `feed`, but with the present indexes of a cluster, and in the usual format.
    case comparison
}

/// The error for a time at which the archived side was a standby in the middle of a copy.
package struct PartialCopy: Error, CustomStringConvertible {
    package let description = "The source has not completed its own copy."

    package init() {}
}
