// Checks that the disk has room for a new base. A rewrite that fills the disk would stop all writes.

internal import ApusCommands
internal import ApusEngine
internal import ApusKeyspace
internal import ApusSystem
internal import Synchronization

extension AppendOnlyFile {
    /// Removed keys take memory until they are freed in slices. A rewrite that seems too large waits for that, for at most
    /// this many milliseconds.
    private static let longestWaitForFreeing: Int64 = 10_000

    /// Soon tells `proceed`, on the first worker, whether the disk has room for what `thread` will write.
    func checkFreeSpace(for thread: SnapshotThread, _ proceed: @escaping @Sendable (_ hasRoom: Bool) -> Void) {
        let deadline = Clock.steadyMilliseconds() + Self.longestWaitForFreeing
        @Sendable func check(_ executor: Executor) {
            guard let free = Files.freeByteCount(in: folder) else { return proceed(true) }
            let (needed, mayShrink) = estimateBase(executor)
            // A tenth is for the changes during the rewrite. A cancelled thread ends without writing.
            guard free < needed + needed / 10, !thread.wasCancelled else { return proceed(true) }
            if mayShrink, executor.now < deadline { return executor.maintainer.afterNextTick(check) }
            storage.log.warning("A rewrite may need \(human(needed)), but only \(human(free)) are free on the disk")
            proceed(false)
        }
        storage.core.post(.perform(check), to: 0)
    }

    /// Returns the memory of the keys or the size of the present files, whichever is smaller. Files of other data may be
    /// too small, but memory alone is often several times too large, and would refuse a first base that fits.
    private func estimateBase(_ executor: Executor) -> (byteCount: Int, mayShrink: Bool) {
        var (keys, mayShrink) = (0, false)
        executor.withPartitions(storage.core.partitions.all) {
            keys = executor.call.hold.usedBytes
            mayShrink = executor.call.keyspaces.contains(where: \.holdsRemovedData)
        }
        let size = status.withLock { $0.size }
        return (size > 0 ? min(size, keys) : keys, mayShrink)
    }
}
