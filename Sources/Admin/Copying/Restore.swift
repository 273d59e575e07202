// Sends the keys of a backup to their present owners, so the cluster may have any size.

internal import ApusCluster
internal import ApusProtocol
internal import ApusServer
internal import Glibc

extension RemoteCluster {
    /// Verifies the files of a backup, and plans to restore them.
    package func restoring(from folder: String, flushing: Bool, _ reporter: any Reporter) throws -> Change {
        let manifest = try BackupManifest(in: folder)
        let target = try CopyTarget(self, flushing: flushing)
        let checked = Tally(title: "Verifying the backup", total: manifest.byteCount, unit: "bytes", reporter)
        for result in concurrently(manifest.shards, width: 4, { try $0.verify(in: folder, checked) }) {
            try result.get()
        }

        let step =
            "Restore about \(manifest.keyCount) keys of \(manifest.shards.count) shards into \(target.survey.owners.count) shards."
        var change = Change(plan: target.plan + [step]) { [self] reporter in
            try target.prepare()
            let tally = Tally(title: "Restoring", total: manifest.byteCount, unit: "bytes", reporter)
            let counts = concurrently(manifest.shards, width: 4) { [self] shard in
                var loader = SnapshotLoader(
                    shard.file,
                    slots: shard.slotSet ?? SlotSet(),
                    to: try KeyWriter(entry: entry, access)
                )
                try shard.read(in: folder) {
                    try loader.load($0)
                    tally.add($0.count)
                }
                return try loader.finish()
            }
            reporter.note("Restored \(try counts.reduce(0) { $0 + (try $1.get()) }) keys.")
        }
        change.remarks = target.remarks
        return change
    }
}

extension BackupManifest.Shard {
    fileprivate func verify(in folder: String, _ tally: Tally) throws {
        let digest = try FileDigest()
        try read(in: folder) {
            digest.update(with: $0)
            tally.add($0.count)
        }
        guard digest.finish() == sha256 else {
            throw AdminError("\(folder)/\(file) is damaged: its checksum differs from the manifest.")
        }
    }

    fileprivate func read(in folder: String, _ consume: (ArraySlice<UInt8>) throws -> Void) throws {
        let path = "\(folder)/\(file)"
        let descriptor = unsafe open(path, O_RDONLY | O_CLOEXEC)
        guard descriptor >= 0 else { throw AdminError("Cannot read \(path): \(SystemError("open").reason).") }
        defer { close(descriptor) }
        var buffer = [UInt8](repeating: 0, count: 256 << 10)
        while case let count = unsafe Glibc.read(descriptor, &buffer, buffer.count), count != 0 {
            guard count > 0 || errno == EINTR else {
                throw AdminError("Cannot read \(path): \(SystemError("read").reason).")
            }
            if count > 0 { try consume(buffer[..<count]) }
        }
    }
}
