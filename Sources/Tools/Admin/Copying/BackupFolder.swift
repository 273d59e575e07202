// Writes the files of a backup. The manifest comes last, so a folder without one is no backup.

package import ApusCluster
package import ApusProtocol
internal import ApusSystem
internal import Glibc
internal import Synchronization

/// Memory: deletes its files unless it was completed. Thread: any.
package final class BackupFolder: Sendable {
    fileprivate let path: String
    private let unfinished = Mutex<[String]>([])

    package init(_ path: String) throws {
        self.path = path
        guard Files.read(BackupManifest.path(in: path)) == nil else {
            throw AdminError("\(path) has a backup already. Choose another folder.")
        }
        try writing { try Files.makeFolders(path) }
    }

    deinit { for file in unfinished.withLock({ $0 }) { Files.remove(file) } }

    /// - Parameter users: an ACL file.
    package func add(users: [UInt8], to manifest: inout BackupManifest) throws {
        try writing { try Files.replace(newFile(BackupUsers.file), with: users, mode: 0o600) }
        (manifest.users, manifest.usersSHA256) = (BackupUsers(users).names, try BackupUsers.digest(of: users))
    }

    package func complete(with manifest: BackupManifest) throws {
        try writing { try manifest.write(into: path) }
        unfinished.withLock { $0 = [] }
    }

    fileprivate func newFile(_ name: String) -> String {
        unfinished.withLock { $0.append("\(path)/\(name)") }
        return "\(path)/\(name)"
    }

    fileprivate func writing(_ write: () throws -> Void) throws {
        do { try write() } catch let error as SystemError {
            throw AdminError("Cannot write into \(path): \(error.reason).")
        }
    }
}

/// The RDB file of one shard. Memory: owns its descriptor. Thread: one at a time.
package final class ShardFile: @unchecked Sendable {
    private let name: String
    private let folder: BackupFolder?
    private let digest: BackgroundDigest
    private var descriptor: Int32 = -1
    private var byteCount = 0
    /// The first error. Later bytes are dropped.
    private(set) var failure: (any Error)?

    /// - Parameter folder: nil to discard the bytes.
    package init(number: Int, in folder: BackupFolder?) throws {
        (name, self.folder, digest) = ("shard-\(number).rdb", folder, try BackgroundDigest())
        guard let folder else { return }
        descriptor = unsafe open(folder.newFile(name), O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0o600)
        try folder.writing { if descriptor < 0 { throw SystemError("open") } }
    }

    deinit { if descriptor >= 0 { close(descriptor) } }

    package func write(_ bytes: Bytes) {
        guard failure == nil else { return }
        do { try folder?.writing { try Files.write(bytes, to: descriptor) } } catch { failure = error }
        digest.update(with: bytes)
        byteCount += bytes.count
        // The final sync then has little left to write.
        if descriptor >= 0, byteCount % (4 << 20) < bytes.count { Files.startWriteback(of: descriptor) }
    }

    package func finish(slots: SlotSet, node: String, product: String, keyCount: Int) throws -> BackupManifest.Shard {
        if let failure { throw failure }
        try folder?.writing { if fsync(descriptor) != 0 { throw SystemError("fsync") } }
        return BackupManifest.Shard(
            file: name,
            bytes: byteCount,
            sha256: digest.finish(),
            slots: slots.description,
            node: node,
            product: product,
            keys: keyCount
        )
    }
}
