// Reads the RDB file of one shard of a backup, and verifies its checksum each time.

internal import ApusCluster
internal import ApusSystem
internal import Glibc

struct BackupFile: SnapshotSource {
    let shard: BackupManifest.Shard
    let folder: String

    private var path: String { "\(folder)/\(shard.file)" }

    func read(into consumer: inout some SnapshotConsumer, onPiece: (Int) throws -> Void) throws {
        let reader = SnapshotReader(shard.file, slots: shard.slotSet ?? SlotSet())
        // A wrong checksum is the better explanation of an error in the contents, so it is reported first.
        var failure: (any Error)?
        let digest = try FileDigest()
        try readPieces { piece in
            digest.update(with: piece)
            guard failure == nil else { return }
            do { try reader.read(piece, into: &consumer) } catch { failure = error }
            try onPiece(piece.count)
        }
        guard digest.finish() == shard.sha256 else {
            throw AdminError("\(path) is damaged: its checksum differs from the manifest.")
        }
        if let failure { throw failure }
        try reader.finish(&consumer)
    }

    private func readPieces(_ consume: (ArraySlice<UInt8>) throws -> Void) throws {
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
