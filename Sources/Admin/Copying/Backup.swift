// Writes one RDB file for each shard, and then the manifest. A folder without a manifest is no backup.

internal import ApusCluster
internal import ApusProtocol
internal import ApusSystem
internal import Glibc

extension RemoteCluster {
    /// Each file shows one moment of its shard. The shards are asked at the same time, but not atomically. A transaction
    /// across shards is in all its files or in none.
    package func backUp(into folder: String, _ reporter: any Reporter) throws -> BackupManifest {
        guard Files.read(BackupManifest.path(in: folder)) == nil else {
            throw AdminError("\(folder) has a backup already. Choose another folder.")
        }
        let survey = try steadySurvey()
        try survey.requireOwners()
        guard survey.openSlots.isEmpty, survey.uncoveredSlots.isEmpty else {
            throw AdminError(
                "Some slots are open or have no owner, so a backup could miss keys. Run `apus cluster check --fix`."
            )
        }
        try inFolder(folder) { try Files.makeFolder(folder) }

        let startedAt = Clock.unixMilliseconds()
        let tally = ProgressCounter(title: "Writing the backup", total: nil, unit: "bytes", reporter)
        let owners = survey.owners.sorted { $0.line.slots.min() ?? 0 < $1.line.slots.min() ?? 0 }
        let hold = try DecisionHold(on: owners, of: self)
        let shards = try concurrently(Array(owners.enumerated()), width: owners.count) { [self] index, node in
            try inFolder(folder) { try download(node, to: "shard-\(index + 1).rdb", in: folder, tally, hold) }
        }.map { try $0.get() }

        guard hold.hasHeld else {
            throw AdminError(
                "A shard has begun its snapshot too late, so the backup could split a transaction. Run the command again."
            )
        }
        // A key that has moved between two snapshots may be in neither file.
        let after = try steadySurvey()
        guard after.openSlots.isEmpty,
            owners.allSatisfy({ after[$0.id]?.line.slots == $0.line.slots && after[$0.id]?.line.epoch == $0.line.epoch }
            )
        else {
            throw AdminError(
                "Slots or roles have changed during the backup, so it could miss keys. Run the command again."
            )
        }
        var manifest = BackupManifest(unixMilliseconds: startedAt, shards: shards)
        manifest.users = try ServerSettings(of: connection(to: owners[0])).userNames
        try inFolder(folder) { try manifest.write(into: folder) }
        return manifest
    }

    private func download(
        _ node: Survey.Node,
        to name: String,
        in folder: String,
        _ tally: ProgressCounter,
        _ hold: DecisionHold
    )
        throws
        -> BackupManifest.Shard
    {
        var waitingHold: DecisionHold? = hold
        defer { waitingHold?.snapshotDidBegin() }
        let file = unsafe open("\(folder)/\(name)", O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0o600)
        guard file >= 0 else { throw SystemError("open") }
        defer { close(file) }
        let stream = try SnapshotStream(Connection(to: node.address, access), for: .backup)
        var byteCount = 0
        let digest = try FileDigest()
        try stream.read { piece in
            waitingHold.take()?.snapshotDidBegin()
            try Array(piece).withBytes { try Files.write($0, to: file) }
            digest.update(with: piece)
            byteCount += piece.count
            tally.add(piece.count)
        }
        guard fsync(file) == 0 else { throw SystemError("fsync") }
        return BackupManifest.Shard(
            file: name,
            bytes: byteCount,
            sha256: digest.finish(),
            slots: node.line.slots.description,
            node: node.address.description,
            product: node.info.product,
            keys: node.info.keyCount
        )
    }

    private func inFolder<Value>(_ folder: String, _ write: () throws -> Value) throws -> Value {
        do { return try write() } catch let error as SystemError {
            throw AdminError("Cannot write into \(folder): \(error.reason).")
        }
    }
}
