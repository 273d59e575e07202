// An archive as the source of `apus cluster recover`.

package import ApusAdmin
package import ApusArchive
package import ApusCluster
package import ApusConfiguration
internal import ApusCoordination
internal import ApusProtocol
internal import ApusSystem
package import ApusTransactions
internal import Glibc
internal import Synchronization

package final class ArchiveSource: RecoverySource {
    private let settings: ArchiveSettings
    let wanted: ArchiveTime
    private let space: ScratchSpace
    let reporter: any Reporter
    /// The last listing of the store. A failure is kept, too, so that a plan waits only once for a store that is gone.
    private let listing = Mutex<Result<ArchiveReader, any Error>?>(nil)

    package init(_ settings: ArchiveSettings, at wanted: ArchiveTime, _ space: ScratchSpace, _ reporter: any Reporter) {
        (self.settings, self.wanted, self.space, self.reporter) = (settings, wanted, space, reporter)
    }

    package var title: String { "the archive \(settings.url)" }

    package func states(of slots: SlotSet, until limit: Int64) throws -> [SourceState] {
        guard !slots.isEmpty else { return [] }
        // The inventory of the nodes may name objects that are gone. The reader then lists the whole store.
        var reader = try open(slots)
        _ = try reader.resolvedCut(at: state(of: slots, until: limit).0.logicalTime)
        listing.withLock { $0 = .success(reader) }
        let (whole, parts) = try state(of: slots, until: limit)
        // Shards that fail together end within one interval. A common time keeps their transactions whole.
        var later = SlotSet()
        for part in parts where parts.count > 1 {
            if try state(of: part, until: limit).0.logicalTime - whole.logicalTime > settings.intervalMilliseconds
                + 1000
            {
                later.formUnion(part)
            }
        }
        guard !later.isEmpty, later != slots else { return [whole] }
        return try [state(of: slots.subtracting(later), until: limit).0] + states(of: later, until: limit)
    }

    /// Also returns the slots of each shard at that time.
    private func state(of slots: SlotSet, until limit: Int64) throws -> (SourceState, parts: [SlotSet]) {
        let (reader, limit) = (try open(slots), limit > 0 ? limit : .max)
        var name = wanted
        let isLatest = if case .latest = wanted { true } else { try reader.logicalTime(of: wanted) > limit }
        if isLatest, !reader.catalog.windows.isEmpty {
            // A later time may be one at which the slots have stood empty.
            guard let window = reader.catalog.windows.last(where: { $0.lowerBound <= limit }) else {
                throw reader.failure(
                    "The archive has no time of \(slots.summary) from before their loss. Name a backup with --from FOLDER, or pass --without-data."
                )
            }
            name = .logical(min(limit, window.upperBound - 1))
        }
        let time = try reader.logicalTime(of: name)
        let parts = reader.catalog.cut(at: time)?.parts.filter { !$0.slots.isEmpty } ?? []
        var state = SourceState(of: slots, at: reader.catalog.wallTime(at: time))
        state.logicalTime = time
        if parts.count == 1, let leg = parts[0].route.legs.last {
            state.position = ShardCopy(timeline: leg.timeline.id, offset: leg.offsets.upperBound)
        }
        if case .latest = wanted, limit == .max {
            state.shortfall = reader.shortfall.map {
                "\($0) `apus archive verify` names them. If they can be brought back, do that first."
            }
        }
        return (state, parts.map(\.slots))
    }

    package func transactions(of state: SourceState, open records: [Record]) throws -> LostTransactions {
        // The other shards have uploaded more since the states were chosen.
        var search = TransactionSearch(in: try open(state.slots, listsAgain: true), for: state, open: records)
        var found = try search.run()
        guard case let others = SlotSet(0..<slotCount).subtracting(state.slots), !others.isEmpty else { return found }
        let times = state.logicalTime..<max(state.logicalTime, state.lossTime ?? .max)
        if try open(others).catalog.gaps.contains(where: times.overlaps) { found.lacksLog = true }
        return found
    }

    package func withBackup(of state: SourceState, _ transactions: LostTransactions, _ body: (String) throws -> Void)
        throws
    {
        var reader = try open(state.slots, listsAgain: true)
        (reader.space, reader.laterDecisions, reader.isForRecovery) = (space, transactions.decisions, true)
        let (folder, descriptor) = try lockFolder(named: "apus-recovery-\(getuid())-\(reader.archive.id.hexText)")
        defer { close(descriptor) }
        func empty() { try? Files.forEachName(in: folder) { Files.remove("\(folder)/\($0)") } }
        empty()
        defer {
            empty()
            unsafe rmdir(folder)
        }
        _ = try reader.extract(.logical(state.logicalTime), into: folder)
        try body(folder)
    }

    /// Takes the first folder that no state and no other run uses. So a second run replaces the files of an interrupted one.
    private func lockFolder(named name: String) throws -> (path: String, descriptor: Int32) {
        for number in 0...slotCount {
            let folder = "\(space.folder)/\(name)-\(number)"
            guard unsafe mkdir(folder, 0o700) == 0 || errno == EEXIST else { throw SystemError("create \(folder)") }
            var status = stat()
            let descriptor = unsafe Glibc.open(folder, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC)
            guard unsafe fstat(descriptor, &status) == 0, status.st_uid == getuid() else {
                close(descriptor)
                throw AdminError("Another user has the folder \(folder). Name another place with --tier-dir.")
            }
            if flock(descriptor, LOCK_EX | LOCK_NB) == 0 { return (folder, descriptor) }
            close(descriptor)
        }
        throw AdminError("No folder in \(space.folder) can be locked. Name another place with --tier-dir.")
    }

    package func grows(withinSeconds seconds: Int) throws -> Bool {
        let reader = try open(nil, listsAgain: true)
        return try poll(forSeconds: seconds) {
            var isLonger = false
            try reader.archive.list("log", from: reader.catalog.lastTime + 1) { _ in
                isLonger = true
                return false
            }
            return isLonger
        }
    }

    func open(_ slots: SlotSet?, listsAgain: Bool = false) throws -> ArchiveReader {
        let known = listsAgain ? nil : listing.withLock { $0 }
        let result = known ?? Result { try ArchiveReader(settings, listsAll: false, reporter) }
        listing.withLock { $0 = result }
        var reader = try result.get()
        reader.select(slots)
        return reader
    }
}
