// Sends the keys of a backup to their present owners, so the cluster may have any size.

internal import ApusCluster
internal import ApusPersistence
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
            try target.require(databases: result.get())
        }

        let step =
            "Restore about \(counted(manifest.keyCount, "key")) of \(counted(manifest.shards.count, "shard")) into \(counted(target.survey.owners.count, "shard"))."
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
            let keyCount = try counts.reduce(0) { $0 + (try $1.get()) }
            try target.requireNoFailure().requireOwners()
            reporter.note("Restored \(counted(keyCount, "key")).")
        }
        change.remarks = target.remarks
        return change
    }
}

extension BackupManifest.Shard {
    /// Checks that the file is intact and has only values that can be copied. Returns the databases of its keys.
    fileprivate func verify(in folder: String, _ tally: Tally) throws -> Set<Int> {
        let (digest, reader) = (try FileDigest(), SnapshotReader(file))
        var databases: Set<Int> = []
        // A wrong checksum is the better explanation of an error in the contents, so it is reported first.
        var failure: (any Error)?
        try read(in: folder) { piece in
            digest.update(with: piece)
            tally.add(piece.count)
            guard failure == nil else { return }
            do { try reader.read(piece) { if case .key(let key) = $0 { databases.insert(key.database) } } } catch {
                failure = error
            }
        }
        guard digest.finish() == sha256 else {
            throw AdminError("\(folder)/\(file) is damaged: its checksum differs from the manifest.")
        }
        if let failure { throw failure }
        try reader.finish()
        return databases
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
