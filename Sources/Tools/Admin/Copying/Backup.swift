// Takes a snapshot of each shard of a running cluster.

internal import ApusCluster
internal import ApusProtocol
internal import ApusSystem
internal import Glibc

extension RemoteCluster {
    /// Each file shows one moment of its shard. The shards are asked at the same time, but not atomically. A transaction
    /// across shards is in all its files or in none.
    package func backUp(into path: String, _ reporter: any Reporter) throws -> BackupManifest {
        let survey = try steadySurvey()
        try survey.requireOwners()
        guard survey.openSlots.isEmpty, survey.uncoveredSlots.isEmpty else {
            throw AdminError(
                "Some slots are open or have no owner, so a backup could miss keys. `apus cluster check` names the remedy."
            )
        }
        let folder = try BackupFolder(path)

        let startedAt = Clock.unixMilliseconds()
        let tally = ProgressCounter(title: "Writing the backup", total: nil, unit: "bytes", reporter)
        let owners = survey.owners.sorted { $0.line.slots.min() ?? 0 < $1.line.slots.min() ?? 0 }
        let hold = try DecisionHold(on: owners, of: self)
        let shards = try concurrently(Array(owners.enumerated()), width: owners.count) { [self] index, node in
            try download(node, as: index + 1, into: folder, tally, hold)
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
        try folder.complete(with: manifest)
        return manifest
    }

    private func download(
        _ node: Survey.Node,
        as number: Int,
        into folder: BackupFolder,
        _ tally: ProgressCounter,
        _ hold: DecisionHold
    )
        throws
        -> BackupManifest.Shard
    {
        var waitingHold: DecisionHold? = hold
        defer { waitingHold?.snapshotDidBegin() }
        let file = try ShardFile(number: number, in: folder)
        try SnapshotStream(Connection(to: node.address, access), for: .backup).read { piece in
            waitingHold.take()?.snapshotDidBegin()
            Array(piece).withBytes(file.write)
            if let failure = file.failure { throw failure }
            tally.add(piece.count)
        }
        return try file.finish(
            slots: node.line.slots,
            node: node.address.description,
            product: node.info.product,
            keyCount: node.info.keyCount
        )
    }
}
