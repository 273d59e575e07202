// The places to which a snapshot is written.

internal import Protocol

/// Thread: one at a time.
protocol SnapshotDestination: AnyObject {
    var byteCount: Int { get }
    /// The first error. Nothing is written after it.
    var failure: SystemError? { get }
    /// Called once, after the moment of the snapshot and before the first `write`.
    func begin()
    func write(_ bytes: Bytes)
    func complete() throws(SystemError)
}

extension SnapshotDestination {
    func begin() {}
}

/// Writes one snapshot to a file and to replicas. If one of them fails, the other goes on. The result is that of the
/// file.
final class FileAndReplicas: SnapshotDestination {
    private let file: ReplacementFile
    private let replicas: any SnapshotDestination

    init(_ file: ReplacementFile, _ replicas: any SnapshotDestination) { (self.file, self.replicas) = (file, replicas) }

    var byteCount: Int { file.byteCount }
    var failure: SystemError? { replicas.failure == nil ? nil : file.failure }

    func begin() { replicas.begin() }

    func write(_ bytes: Bytes) {
        file.write(bytes)
        replicas.write(bytes)
    }

    func complete() throws(SystemError) {
        defer { try? replicas.complete() }  // Each replica has its own result.
        try file.complete()
    }
}
