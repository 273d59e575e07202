// Sends the keys of a backup to their present owners, so the cluster may have any size.

internal import ApusCluster
internal import ApusProtocol
internal import ApusServer
internal import Glibc

extension RemoteCluster {
    /// Verifies the files of a backup, checks that the cluster can take them, and plans to restore them.
    package func restoring(from folder: String, _ options: CopyOptions, _ reporter: any Reporter) throws -> Change {
        let manifest = try BackupManifest(in: folder)
        let target = try CopyTarget(self, flushing: options.flushes)
        let files = manifest.shards.map { BackupFile(shard: $0, folder: folder) }
        @Sendable func tally(_ title: String, _ reporter: any Reporter) -> Tally {
            Tally(title: title, total: manifest.byteCount, unit: "bytes", reporter)
        }
        let inventory = try Inventory(of: files, for: target, tally("Verifying the backup", reporter))
        let sizes = try target.require(inventory)
        let verifies = options.verifies && target.rights.mayVerify
        let steps =
            [
                "Restore about \(counted(manifest.keyCount, "key")) of \(counted(manifest.shards.count, "shard")) into \(counted(target.survey.owners.count, "shard"))."
            ] + (verifies ? ["Compare all keys with the backup."] : [])
        var change = Change(plan: target.plan + steps) { [self] reporter in
            var watch = try target.prepare(for: inventory, reporter)
            let restoring = tally("Restoring", reporter)
            let keyCount = try concurrently(files, width: 4) { [self] file in
                var loader = SnapshotLoader(to: try KeyWriter(entry: entry, access))
                try file.read(into: &loader, onPiece: restoring.add)
                return loader.keyCount
            }.reduce(0) { $0 + (try $1.get()) }
            var survey = try watch.settle()
            // A failover during a comparison can lose keys that it has seen already.
            var compared: Survey?
            while verifies, compared?.hasSamePrimaries(as: survey) != true {
                try compare(files, tally("Comparing", reporter), reporter)
                (compared, survey) = (survey, try watch.settle())
            }
            try target.requireLibraries(inventory.libraries, in: survey)
            // The successor of a primary may also have missed the deletion of the former keys.
            guard !watch.hasSeenFailover || verifies && (!target.flushes || survey.keyCount <= keyCount) else {
                throw AdminError("A primary was replaced meanwhile, so the cluster may differ from the backup.")
            }
            reporter.note(
                "Restored \(counted(keyCount, "key"))\(verifies ? ", and compared them with the backup" : "")."
            )
        }
        change.remarks = ["The backup was taken \(timeText(manifest.unixMilliseconds)).", sizes] + target.remarks
        return change
    }

    private func compare(_ files: [BackupFile], _ tally: Tally, _ reporter: any Reporter) throws {
        let result = try Comparison.run(files, with: self, repairing: true) { tally.add($0) }
        guard result.differing.isEmpty else {
            throw AdminError(
                "The cluster differs from the backup: \(result.differenceText). Clients may be writing, or the cluster may evict keys."
            )
        }
        if result.repairedCount > 0 { reporter.note("Restored \(counted(result.repairedCount, "key")) once more.") }
    }
}

/// Such as `on 2030-01-31 at 23:59 UTC, 3 days ago`.
private func timeText(_ unixMilliseconds: Int64) -> String {
    var (seconds, parts) = unsafe (time_t(min(max(unixMilliseconds / 1000, 0), 1 << 37)), tm())
    unsafe gmtime_r(&seconds, &parts)
    func padded(_ number: Int32) -> String { number < 10 ? "0\(number)" : "\(number)" }
    let day = unsafe "\(parts.tm_year + 1900)-\(padded(parts.tm_mon + 1))-\(padded(parts.tm_mday))"
    let minutes = max(0, Int(Clock.unixMilliseconds() / 1000) - seconds) / 60
    let age =
        minutes < 120
        ? counted(minutes, "minute") : minutes < 2880 ? counted(minutes / 60, "hour") : counted(minutes / 1440, "day")
    return unsafe "on \(day) at \(padded(parts.tm_hour)):\(padded(parts.tm_min)) UTC, \(age) ago"
}
