// Verifies the folder of a backup without a cluster: its manifest, its checksums, and each value.

internal import ApusFeatures

package struct BackupCheck: Encodable {
    private struct Reader: SnapshotConsumer {
        let path: String
        let inspector = PayloadInspector()
        var keyCount = 0

        mutating func add(_ stored: StoredKey) throws {
            if let fault = inspector.fault(of: stored.payload) {
                throw AdminError("\(path) is damaged: the key \(stored.key) has \(fault).")
            }
            keyCount += 1
        }
    }

    package let manifest: BackupManifest
    package let keyCount: Int

    /// Throws the first fault.
    package init(_ folder: String, _ reporter: any Reporter) throws {
        manifest = try BackupManifest(in: folder)
        _ = try BackupUsers(of: manifest, in: folder)
        let options = CopyOptions(flushes: false, verifies: true, allowsEvictions: false, skipsModuleData: false)
        let tally = ProgressCounter(title: "Verifying the backup", total: manifest.byteCount, unit: "bytes", reporter)
        keyCount = try concurrently(manifest.shards, width: 4) { shard in
            var reader = Reader(path: "\(folder)/\(shard.file)")
            try SnapshotFile(reader.path, of: shard, options).read(into: &reader, onPiece: tally.add)
            return reader.keyCount
        }.reduce(0) { $0 + (try $1.get()) }
    }
}
