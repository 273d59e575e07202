// A piece of the log in the spool, from its first byte until it is an object.

internal import ApusProtocol
internal import ApusSystem
internal import Glibc
internal import Synchronization

/// Memory: owns its descriptor. Thread: one writes, and any may sync meanwhile.
final class SegmentFile: Sendable {
    let path: String
    private let descriptor: Int32
    /// The process before this one may have left bytes that are not synced.
    private let needsSync = Atomic(true)
    /// A failed sync is final: the kernel may have dropped the bytes, and report success the next time.
    private let failure = Mutex<SystemError?>(nil)
    private let isNameSynced = Mutex(false)

    init(_ path: String, descriptor: Int32) { (self.path, self.descriptor) = (path, descriptor) }

    deinit { close(descriptor) }

    func append(_ bytes: Bytes) throws(SystemError) {
        defer { needsSync.store(true, ordering: .releasing) }
        try Files.write(bytes, to: descriptor)
    }

    func cut(to byteCount: Int) { ftruncate(descriptor, byteCount) }

    func syncContent() throws(SystemError) {
        let error = failure.withLock { failure in
            if failure == nil, needsSync.exchange(false, ordering: .acquiring), fdatasync(descriptor) != 0 {
                failure = SystemError("fdatasync \(path)")
            }
            return failure
        }
        if let error { throw error }
    }

    /// The next call repeats a sync that has failed.
    func syncName() { isNameSynced.withLock { $0 = $0 || (try? Files.syncFolder(of: path)) != nil } }
}
