// An archive as `apus archive` sees it: its times, and the backups that it can give.

package import ApusAdmin
package import ApusArchive
package import ApusConfiguration
internal import ApusProtocol
internal import ApusSystem

package struct ArchiveReader {
    /// Wall times that can be restored, in Unix milliseconds.
    package struct Window: Encodable, Sendable, CustomStringConvertible {
        package let from: Int64
        package let to: Int64

        package var description: String { "from \(WallTime(from)) to \(WallTime(to))" }
    }

    /// Shards upload at different moments, so a smaller lag is usual.
    private static let lagMilliseconds: Int64 = 15_000

    let archive: Archive
    let reporter: any Reporter
    private(set) var catalog: Catalog
    /// The bad objects that were met so far. The catalog leaves them out.
    package private(set) var faults: [ArchiveError] = []

    package init(_ settings: ArchiveSettings, _ reporter: any Reporter) throws {
        guard
            let archive = try Archive(
                settings.openStore(attemptCount: 8),
                Envelope(keyFile: settings.encryptionKeyFile)
            )
        else {
            throw ArchiveError("\(settings.url) has no archive: its object `archive` is missing.")
        }
        (self.archive, self.reporter) = (archive, reporter)
        catalog = try archive.catalog(faults: &faults)
    }

    package var windows: [Window] {
        catalog.windows.map {
            Window(from: catalog.wallTime(at: $0.lowerBound), to: catalog.wallTime(at: $0.upperBound - 1))
        }
    }

    /// Says why the archive has newer log than it can restore; nil if it has not.
    package var shortfall: String? {
        let end = catalog.windows.last?.upperBound ?? 0
        guard catalog.endsWithHole || catalog.lastTime - end > Self.lagMilliseconds else { return nil }
        let cause =
            !catalog.hasBase
            ? "its first snapshot is not uploaded yet, or is missing"
            : catalog.endsWithHole ? "objects before it are missing" : "the log of some slots is missing"
        return "The archive has log until \(WallTime(catalog.wallTime(at: catalog.lastTime))), but \(cause)."
    }

    /// Restores a time. After a bad object, it tries an older base.
    ///
    /// - Parameters:
    ///   - wanted: nil for the newest time.
    ///   - path: nil to discard the result.
    package mutating func extract(_ wanted: WallTime?, into path: String?) throws -> BackupManifest {
        let time = try logicalTime(of: wanted)
        let moment = WallTime(catalog.wallTime(at: time))
        if wanted == nil { reporter.note("The latest time is \(moment).") }
        while let cut = catalog.cut(at: time) {
            var writer = CutWriter(cut, catalog, archive, reporter)
            do {
                let manifest = try writer.write(into: path.map(BackupFolder.init))
                for fault in faults { reporter.note("Warning: \(fault) This time does not need it.") }
                return manifest
            } catch let error as ArchiveError where error.badObject != nil {
                guard !faults.contains(where: { $0.badObject == error.badObject }) else { break }
                try leaveOut([error])
            }
        }
        throw failure("\(wanted ?? moment) cannot be restored.")
    }

    /// Reads every object, and then restores a time. Throws if anything is wrong, also a gap.
    package mutating func verify(_ wanted: WallTime?) throws -> (objectCount: Int, manifest: BackupManifest) {
        var (names, found) = ([ObjectName](), [ArchiveError]())
        try archive.forEachObject { names.append($0) }
        let progress = ProgressCounter(title: "Reading the objects", total: names.count, unit: "objects", reporter)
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
        if wanted == nil, windows.count > 1 {
            throw failure("The archive has \(counted(windows.count - 1, "gap")), in which objects are missing.")
        }
        return (names.count, manifest)
    }

    private mutating func leaveOut(_ found: [ArchiveError]) throws {
        guard !found.isEmpty else { return }
        let known = Set(faults.map(\.badObject))
        faults += found.filter { !known.contains($0.badObject) }
        catalog = try archive.catalog(faults: &faults)
    }

    private func logicalTime(of wanted: WallTime?) throws -> Int64 {
        if let wanted {
            guard let time = catalog.time(atWall: wanted.milliseconds) else {
                throw failure("\(wanted) cannot be restored.")
            }
            return time
        }
        guard let end = catalog.windows.last?.upperBound, !catalog.endsWithHole else {
            throw failure("The latest time cannot be restored.")
        }
        if let shortfall { reporter.note("Warning: \(shortfall)") }
        return end - 1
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
