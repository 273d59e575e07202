// Reads an RDB file, alone or as a shard of a backup, and verifies its checksums each time.

internal import ApusCluster
internal import ApusProtocol
internal import ApusSystem
internal import Glibc

/// Memory: keeps the file open, so all readings are equal even if a server saves a new file under its name.
final class SnapshotFile: SnapshotSource {
    let path: String
    let byteCount: Int
    /// Nil for a plain file.
    private let shard: BackupManifest.Shard?
    private let options: CopyOptions
    private let selection: Selection
    private let descriptor: Int32

    init(
        _ path: String,
        of shard: BackupManifest.Shard? = nil,
        _ options: CopyOptions,
        _ selection: Selection = Selection()
    ) throws {
        self.selection = selection
        self.path = path
        self.shard = shard
        self.options = options
        byteCount = Files.size(path)
        // Opening a pipe must not wait for its writer.
        descriptor = unsafe open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK)
        guard descriptor >= 0 else { throw AdminError("Cannot read \(path): \(SystemError("open").reason).") }
        var status = stat()
        guard unsafe fstat(descriptor, &status) == 0, status.st_mode & S_IFMT == S_IFREG else {
            throw AdminError("\(path) is no regular file. Name RDB files, or the folder of one backup.")
        }
    }

    deinit { if descriptor >= 0 { close(descriptor) } }

    func read(into consumer: inout some SnapshotConsumer, onPiece: (Int) throws -> Void) throws {
        let slots = shard?.slotSet ?? SlotSet(0..<slotCount)
        let reader = SnapshotReader(shard?.file ?? path, slots: slots, options, selection)
        // A wrong checksum is the better explanation of an error in the contents, so it is reported first.
        var failure: (any Error)?
        let digest = shard == nil ? nil : try FileDigest()
        try readPieces { piece in
            digest?.update(with: piece)
            guard failure == nil else { return }
            do { try reader.read(piece, into: &consumer) } catch  where digest != nil { failure = error }
            try onPiece(piece.count)
        }
        try require(digest)
        if let failure { throw failure }
        try reader.finish(&consumer)
    }

    func verifyChecksum() throws {
        let digest = try FileDigest()
        try readPieces(digest.update)
        try require(digest)
    }

    private func require(_ digest: FileDigest?) throws {
        guard digest?.finish() == shard?.sha256 else {
            throw AdminError("\(path) is damaged: its checksum differs from the manifest.")
        }
    }

    private func readPieces(_ consume: (ArraySlice<UInt8>) throws -> Void) throws {
        var (buffer, offset) = ([UInt8](repeating: 0, count: 256 << 10), 0)
        while case let count = unsafe pread(descriptor, &buffer, buffer.count, offset), count != 0 {
            guard count > 0 else {
                if errno == EINTR { continue }
                throw AdminError("Cannot read \(path): \(SystemError("read").reason).")
            }
            if offset == 0, let packer = Self.packers.first(where: { buffer.starts(with: $0.magic) }) {
                throw AdminError("\(path) is compressed with \(packer.name). Unpack it first.")
            }
            try consume(buffer[..<count])
            offset += count
        }
    }

    private static let packers: [(name: String, magic: [UInt8])] = [
        ("gzip", [0x1F, 0x8B]), ("zip", [0x50, 0x4B]), ("zstd", [0x28, 0xB5, 0x2F, 0xFD]), ("xz", [0xFD, 0x37, 0x7A]),
    ]
}
