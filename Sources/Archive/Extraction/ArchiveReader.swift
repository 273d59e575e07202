// An archive as `apus archive` sees it: its times, and the backups that it can give.

package import ApusAdmin
package import ApusArchive
internal import ApusCluster
package import ApusConfiguration
internal import ApusTransactions

package struct ArchiveReader: Sendable {
    /// Wall times that can be restored, in Unix milliseconds.
    package struct Window: Encodable, Sendable, CustomStringConvertible {
        package let from: Int64
        package var to: Int64
        /// The same as logical times.
        package let logFrom: Int64
        package var logTo: Int64
        /// Whether a step of the wall clocks parts it from the window before, and no gap.
        package let followsClockStep: Bool

        package var description: String { "from \(WallTime(from)) to \(WallTime(to))" }
    }

    /// Shards upload at different moments, so a smaller lag is usual.
    private static let lagMilliseconds: Int64 = 15_000

    let archive: Archive
    let reporter: any Reporter
    private(set) var catalog: Catalog
    private(set) var clock: WallClock
    /// Before its horizon, it trusts the inventory that the nodes have written.
    private var inventory: Inventory
    /// Only these are restored; nil for all.
    private var slots: SlotSet?
    /// The decisions of other shards, which complete the open intents of the slots.
    var laterDecisions: [TransactionID: CommitDecision] = [:]
    /// A recovery brings the settings back by itself, and needs the keys also if the definitions are lost.
    var isForRecovery = false
    /// The bad objects that were met so far. The catalog leaves them out.
    package private(set) var faults: [ArchiveError] = []
    package var space = ScratchSpace()
    /// The `rename-command` lines for a log of 1.2, which does not name them.
    package var renamings: [(old: String, new: String)] = []

    /// - Parameter listsAll: false to list only the newest objects, and later those that are needed.
    package init(_ settings: ArchiveSettings, listsAll: Bool, attemptCount: Int = 8, _ reporter: any Reporter) throws {
        guard
            let archive = try Archive(
                settings.openStore(attemptCount: attemptCount),
                Envelope(keyFile: settings.encryptionKeyFile, acceptsUnencrypted: settings.acceptsUnencrypted)
            )
        else {
            throw ArchiveError("\(settings.url) has no archive.")
        }
        (self.archive, self.reporter) = (archive, reporter)
        inventory = try (listsAll ? nil : archive.inventory()) ?? Inventory()
        try inventory.listNew(of: archive, faults: &faults)
        catalog = inventory.catalog()
        clock = WallClock(catalog)
    }

    /// Restores only these slots from now on. The store is not asked.
    mutating func select(_ slots: SlotSet?) {
        (self.slots, catalog) = (slots, inventory.catalog(of: slots))
        clock = WallClock(catalog)
    }

    package var windows: [Window] {
        var (windows, last) = ([Window](), WallClock.Span?.none)
        for span in clock.spans {
            defer { last = span }
            let (end, logEnd) = (span.wallTimes.upperBound, span.times.upperBound - 1)
            if let last, clock.passesEvenly(from: last, to: span) {
                (windows[windows.count - 1].to, windows[windows.count - 1].logTo) = (end, logEnd)
                continue
            }
            let start = span.times.lowerBound
            windows.append(
                Window(
                    from: span.wallTimes.lowerBound,
                    to: end,
                    logFrom: start,
                    logTo: logEnd,
                    followsClockStep: last?.times.upperBound == start
                )
            )
        }
        return windows
    }

    package var gapCount: Int { catalog.gaps.count }

    /// Says when primaries have lost their data, because the times after that restore the loss.
    package var losses: [String] {
        catalog.emptyRestarts.map {
            "At \(WallTime(catalog.wallTime(at: $0))), a primary has restarted without its data. Only earlier times have them."
        }
    }

    /// Says why the archive has newer log than it can restore; nil if it has not.
    package var shortfall: String? {
        let end = catalog.windows.last?.upperBound ?? 0
        // The log of other slots goes on after a shard is lost.
        let lastTime: Int64? =
            if let slots {
                catalog.timelines.values.filter {
                    $0.lastTime > end && $0.notes.last?.claim.slots.overlaps(slots) != false
                        && catalog.hasHole(in: $0.id)
                }.map(\.lastTime).max()
            } else { catalog.endsWithHole || catalog.lastTime - end > Self.lagMilliseconds ? catalog.lastTime : nil }
        let cause =
            !catalog.hasBase
            ? "its first snapshot is not uploaded yet, or is missing"
            : catalog.endsWithHole ? "objects before it are missing" : "the log of some slots is missing"
        return lastTime.map { "The archive has log until \(WallTime(catalog.wallTime(at: $0))), but \(cause)." }
    }

    /// Returns the cut of a logical time with the names of its log; nil if the time cannot be restored.
    mutating func resolvedCut(at time: Int64) throws -> Cut? {
        if let cut = try catalog.cut(at: time).flatMap(archive.resolve) { return cut }
        guard inventory.horizon > 0 else { return nil }
        try listAll()
        return try resolvedCut(at: time)
    }

    /// Restores a time. After a bad object, it tries an older base.
    ///
    /// - Parameter path: nil to discard the result.
    package mutating func extract(_ wanted: ArchiveTime, into path: String?) throws -> BackupManifest {
        // An object that has arrived late may add times to those of the inventory.
        if inventory.horizon > 0, (try? logicalTime(of: wanted)) == nil { try listAll() }
        let time = try logicalTime(of: wanted)
        let moment = WallTime(catalog.wallTime(at: time))
        if case .latest = wanted {
            if let shortfall { reporter.note("Warning: \(shortfall)") }
            reporter.note("The latest time is \(moment).")
        }
        while let cut = try resolvedCut(at: time) {
            var writer = CutWriter(cut, catalog, archive, reporter, space: space, renamings: renamings)
            (writer.laterDecisions, writer.isForRecovery) = (laterDecisions, isForRecovery)
            do {
                let manifest = try writer.write(into: path.map(BackupFolder.init))
                for fault in faults { reporter.note("Warning: \(fault) This time does not need it.") }
                return manifest
            } catch let error as ArchiveError where error.badObject != nil {
                guard !faults.contains(where: { $0.badObject == error.badObject }) else { break }
                try leaveOut([error])
            }
        }
        throw failure("\(moment) cannot be restored.")
    }

    /// Reads every object, and then restores a time. Throws if anything is wrong, also a gap.
    package mutating func verify(_ wanted: ArchiveTime) throws -> (objectCount: Int, manifest: BackupManifest) {
        var (names, found) = ([ObjectName](), [ArchiveError]())
        try self.archive.forEachObject { names.append($0) }
        let progress = ProgressCounter(title: "Reading the objects", total: names.count, unit: "objects", reporter)
        var archive = self.archive
        let newestBase = catalog.timelines.values.flatMap(\.bases).max { $0.time < $1.time }
        // A bad base is reported with the other objects.
        let limit = space.memoryLimit(
            forReplayOf: 0,
            primaryLimit: newestBase.flatMap { try? archive.head(of: $0).memoryLimit }
        )
        if limit > 0 { archive.readAheadByteLimit = limit / 2 }
        try archive.fetch(names) { name, content in
            progress.add(1)
            do { _ = try content.get() } catch let error as ArchiveError where error.badObject != nil {
                // The retention may have deleted it meanwhile.
                if try archive.store.get("\(name)") != nil { found.append(error) }
            }
            return true
        }
        try leaveOut(found)
        guard faults.isEmpty else { throw failure("The archive has \(counted(faults.count, "bad object")).") }
        let manifest = try extract(wanted, into: nil)
        if case .latest = wanted, gapCount > 0 {
            throw failure(
                "The archive has \(counted(gapCount, "gap")), in which objects are missing or a shard was lost. "
                    + "The newest time can be restored."
            )
        }
        return (names.count, manifest)
    }

    mutating func leaveOut(_ found: [ArchiveError]) throws {
        guard !found.isEmpty else { return }
        let known = Set(faults.map(\.badObject))
        faults += found.filter { !known.contains($0.badObject) }
        try listAll()
    }

    private mutating func listAll() throws {
        var all = Inventory()
        try all.listNew(of: archive, faults: &faults)
        inventory = all
        select(slots)
    }

    package func logicalTime(of wanted: ArchiveTime) throws -> Int64 {
        func options(_ times: [Int64]) -> String {
            times.map { "--to \(ArchiveTime.logical($0))" }.joined(separator: " or ")
        }
        switch wanted {
        case .latest:
            guard let end = catalog.windows.last?.upperBound, !catalog.endsWithHole else {
                throw failure("The latest time cannot be restored.")
            }
            return end - 1
        case .logical(let time): if catalog.cut(at: time) != nil { return time }
        case .wall(let wall):
            switch clock.read(wall.milliseconds) {
            case .one(let time): return time
            case .repeated(let times):
                throw ArchiveError(
                    "The clocks were set back, and have shown \(wall) more than once. Choose \(options(times)) (the oldest first)."
                )
            case .skipped([]): break
            case .skipped(let times):
                throw failure(
                    "The clocks have stepped, and have never shown \(wall). Choose \(options(times)) for the moment that you probably mean."
                )
            }
        }
        throw failure("\(wanted) cannot be restored.")
    }

    /// Adds the causes, and the times that remain.
    func failure(_ text: String) -> ArchiveError {
        let times =
            windows.isEmpty
            ? "No time can be restored."
            : "The times \(windows.suffix(10).map(\.description).joined(separator: ", ")) can be restored."
        return ArchiveError(
            ([text] + faults.prefix(5).map(\.description) + [shortfall, times].compactMap(\.self)).joined(
                separator: " "
            )
        )
    }
}

extension Inventory {
    fileprivate mutating func listNew(of archive: Archive, faults: inout [ArchiveError]) throws {
        try listLog(of: archive, without: faults)
        try listRest(of: archive, faults: &faults)
    }
}
