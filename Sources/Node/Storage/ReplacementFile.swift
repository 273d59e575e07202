// A large file that replaces another one when it is complete. After a crash, either the old file or the new one exists.

package import ApusProtocol
package import ApusSystem
internal import CApusSystem
internal import Glibc
internal import Synchronization

/// Memory: owns its descriptor. Thread: one at a time.
package final class ReplacementFile: SnapshotDestination {
    let path: String
    package let temporaryPath: String
    private let list: IncompleteFiles
    package private(set) var file: Int32
    package private(set) var byteCount = 0
    /// The size up to which the file was synced.
    private var syncedByteCount = 0
    /// The first error. Nothing is written after it.
    package private(set) var failure: SystemError?

    /// The file is synced each time that it has grown by this size. So the last sync is short, and other files on the
    /// disk do not wait long for it.
    private static let syncInterval = 32 << 20
    /// The disk gets the file in pieces of this size. Handing over more at once can delay a worker on the same core.
    private static let writebackInterval = 1 << 20

    /// - Parameter temporaryName: the name of the incomplete file, in the same folder.
    package init(_ path: String, temporaryName: String, listedIn list: IncompleteFiles) {
        (self.path, self.list) = (path, list)
        let folder = path.lastIndex(of: "/").map { String(path[...$0]) } ?? ""
        temporaryPath = folder + temporaryName
        list.paths.withLock { _ = $0.insert(folder + temporaryName) }
        file = unsafe open(temporaryPath, O_RDWR | O_CREAT | O_TRUNC | O_CLOEXEC, 0o644)
        if file < 0 { failure = SystemError("open \(temporaryPath)") }
    }

    deinit {
        discard()
        list.paths.withLock { _ = $0.remove(temporaryPath) }
    }

    package func write(_ bytes: Bytes) {
        guard failure == nil else { return }
        do throws(SystemError) {
            try Files.write(bytes, to: file)
        } catch {
            return failure = SystemError("write \(temporaryPath)", code: error.code)
        }
        byteCount += bytes.count
        if byteCount % Self.writebackInterval < bytes.count { apus_start_writeback(file) }
        if byteCount - syncedByteCount >= Self.syncInterval { sync() }
    }

    /// An error is final: the kernel may have dropped the data, and report success the next time.
    private func sync() {
        if fdatasync(file) != 0 { failure = SystemError("fdatasync \(temporaryPath)") }
        syncedByteCount = byteCount
    }

    /// Syncs the file and gives it its final name.
    package func complete() throws(SystemError) {
        if failure == nil, fsync(file) != 0 { failure = SystemError("fsync \(temporaryPath)") }
        if let failure {
            discard()
            throw failure
        }
        close(file)
        file = -1
        guard unsafe rename(temporaryPath, path) == 0 else {
            let error = SystemError("rename \(temporaryPath)")
            unsafe unlink(temporaryPath)
            throw error
        }
        try Files.syncFolder(of: path)
    }

    /// Deletes the incomplete file.
    package func discard() {
        guard file >= 0 else { return }
        close(file)
        file = -1
        unsafe unlink(temporaryPath)
    }
}

/// The files that one node is writing. Thread: any.
package final class IncompleteFiles: Sendable {
    fileprivate let paths = Mutex<Set<String>>([])

    /// Deletes the files, so that they cannot replace anything any more.
    ///
    /// - Parameter name: their temporary name; nil for all.
    package func remove(named name: String? = nil) {
        for path in paths.withLock({ $0 }) where name.map(path.hasSuffix) ?? true { Files.remove(path) }
    }
}
