// Sends the keys of a backup or of RDB files to their present owners, so the cluster may have any size.

internal import ApusCluster
internal import ApusSystem
internal import Glibc

extension RemoteCluster {
    /// Verifies RDB files, checks that the cluster can take them, and plans to restore them.
    ///
    /// - Parameter paths: the folder of a backup, or plain files.
    package func restoring(
        from paths: [String],
        _ options: CopyOptions,
        selecting selection: Selection = Selection(),
        _ reporter: any Reporter
    ) throws -> Change {
        let manifest = paths.count == 1 && Files.isFolder(paths[0]) ? try BackupManifest(in: paths[0]) : nil
        var selection = selection
        if selection.shiftsExpiries {
            guard let manifest else {
                throw AdminError("--shift-expiries needs the folder of a backup, whose manifest has its time.")
            }
            selection.shiftMilliseconds = max(0, Clock.unixMilliseconds() - max(0, manifest.unixMilliseconds))
        }
        var users = selection.hasUsers ? try manifest.flatMap { try BackupUsers(of: $0, in: paths[0]) } : nil
        let files =
            try manifest?.shards.filter { selection.slots?.overlaps($0.slotSet ?? SlotSet()) != false }.map {
                try SnapshotFile("\(paths[0])/\($0.file)", of: $0, options, selection)
            }
            ?? paths.map { try SnapshotFile($0, options, selection) }
        var target = try CopyTarget(self, options)
        @Sendable func tally(_ title: String, _ reporter: any Reporter) -> ProgressCounter {
            ProgressCounter(title: title, total: files.reduce(0) { $0 + $1.byteCount }, unit: "bytes", reporter)
        }
        let inventory = try SourceInventory(of: files, for: target, tally("Verifying the backup", reporter))
        let placement = target.survey.placement
        // The manifest gives each key to one file.
        let repeatedCount =
            manifest == nil ? try RepeatedKeys.count(in: files, slots: inventory.sharedSlots, by: placement) : 0
        let indexBytes = try target.indexBytes(of: inventory, in: files) { tally("Measuring the indexes", reporter) }
        let sizes = try target.require(inventory, indexBytes: indexBytes)
        let listedCount = selection.isWhole && options.databases.isWhole ? manifest?.keyCount : nil
        let (keys, parts) = (
            counted(listedCount ?? inventory.keyCount - repeatedCount, "key"),
            counted(files.count, manifest == nil ? "file" : "shard")
        )
        let settings = try target.settings()
        let userRemarks =
            users?.keepMissing(on: settings)
            ?? (selection.hasUsers ? ServerSettings.remarks(onUsers: manifest?.users, settings) : [])
        let steps =
            try target.plan(for: inventory.definitions)
            + ["Restore about \(keys) of \(parts) into \(counted(target.survey.owners.count, "shard"))."]
            + (target.verifiesOtherDatabases
                ? ["Compare all keys\(target.verifies ? "" : " that cannot be evicted") with the backup."] : [])
        var change = Change(plan: (users?.plan ?? []) + target.plan + steps) { [self, target, users] reporter in
            try users?.create(in: self)
            var watch = try target.prepare(for: inventory, reporter)
            let restoring = tally("Restoring", reporter)
            let keyCount = try concurrently(files, width: 4) { [self] file in
                var loader = SnapshotLoader(to: try KeyWriter(entry: entry, access))
                try file.read(into: &loader, onPiece: restoring.add)
                return loader.keyCount - loader.expiredCount
            }.reduce(-repeatedCount) { $0 + (try $1.get()) }
            let remark = try target.conclude(files, inventory, keyCount: keyCount, &watch, reporter) {
                tally("Comparing", reporter)
            }
            reporter.note("Restored \(counted(keyCount, "key"))\(remark)")
        }
        let expired = inventory.expiredCount
        change.remarks =
            [manifest.map { "The backup was taken \(timeText($0.unixMilliseconds))." }, sizes].compactMap { $0 }
            + (expired == 0 ? [] : ["Left out: \(counted(expired, "key")) whose time to live has ended."])
            + target.remarks
        let takenAt = manifest?.unixMilliseconds ?? paths.compactMap(Files.modificationTime).min() ?? 0
        change.remarks += try target.warnings(aboutReplacing: inventory, takenAt: takenAt)
        change.remarks += options.databases.remarks(filled: inventory.databases)
        change.remarks += inventory.remarks(under: placement) + userRemarks
        if !selection.isWhole {
            change.remarks.append(
                "\(selection.slots == nil ? "--match" : "--slots") restores only keys, and no indexes, functions or users."
            )
        }
        if !selection.isWhole, inventory.keyCount + expired == 0 {
            change.remarks.append("No key of the backup matches.")
        }
        return change
    }
}

extension CopyTarget {
    /// Throws unless the cluster has all that was restored.
    ///
    /// - Returns: the end of the sentence that reports the restored keys.
    fileprivate func conclude(
        _ files: [SnapshotFile],
        _ inventory: SourceInventory,
        keyCount: Int,
        _ watch: inout TargetWatch,
        _ reporter: any Reporter,
        newTally: () -> ProgressCounter
    ) throws -> String {
        var survey = try watch.settle()
        var (compared, result) = (Survey?.none, Comparison.Result())
        // A failover during a comparison can lose keys that it has seen already.
        while verifiesOtherDatabases, compared?.hasSamePrimaries(as: survey) != true {
            let tally = newTally()
            // Without a failover, a difference is the write of a client, which must stay.
            result = try Comparison.run(
                files,
                with: cluster,
                repairing: watch.hasSeenFailover ? .all : .nothing,
                skipping: overflowingDatabases
            ) {
                tally.add($0)
            }
            if !result.repaired.isEmpty {
                reporter.note("Restored \(counted(result.repaired.count, "key")) once more.")
            }
            (compared, survey) = (survey, try watch.settle())
        }
        guard result.differing.isEmpty else {
            reporter.expect(
                .unfinished("If clients write, stop them and run the same command again, or pass --no-verify.")
            )
            throw AdminError("All keys were sent, but the cluster differs from the backup: \(result.differenceText).")
        }
        try requireLibraries(inventory.libraries, in: survey)
        try verify(inventory.definitions, reporter)
        let isProven = verifies && result.unreadableCount == 0
        // The successor of a primary may also have missed the deletion of the former keys.
        guard !watch.hasSeenFailover || isProven && (!flushes || self.keyCount(in: survey) <= keyCount) else {
            throw AdminError("A primary was replaced meanwhile, so the cluster may differ from the backup.")
        }
        return isProven ? ", and compared them with the backup." : ".\(result.unreadableText)"
    }
}

/// Such as `on 2030-01-31 at 23:59 UTC, 3 days ago`.
private func timeText(_ unixMilliseconds: Int64) -> String {
    var (seconds, parts) = unsafe (time_t(min(max(unixMilliseconds / 1000, 0), 1 << 37)), tm())
    unsafe gmtime_r(&seconds, &parts)
    func padded(_ number: Int32) -> String { number < 10 ? "0\(number)" : "\(number)" }
    let day = unsafe "\(parts.tm_year + 1900)-\(padded(parts.tm_mon + 1))-\(padded(parts.tm_mday))"
    let age = ageText(of: Int64(seconds) * 1000)
    return unsafe "on \(day) at \(padded(parts.tm_hour)):\(padded(parts.tm_min)) UTC, \(age) ago"
}

/// Such as `3 days`.
func ageText(of unixMilliseconds: Int64) -> String {
    let minutes = Int(max(0, Clock.unixMilliseconds() - max(0, unixMilliseconds)) / 60_000)
    return minutes < 120
        ? counted(minutes, "minute") : minutes < 2880 ? counted(minutes / 60, "hour") : counted(minutes / 1440, "day")
}
