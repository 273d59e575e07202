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
            guard !thread.wasCancelled, let free = Files.freeByteCount(in: folder) else { return proceed(true) }
            let (needed, mayShrink) = estimateBase(executor)
            guard free < needed + needed / 10 else { return proceed(true) }  // A tenth is for the changes meanwhile.
            if mayShrink, executor.now < deadline { return executor.afterNextTick(check) }
            storage.log.warning("A rewrite may need \(human(needed)), but only \(human(free)) are free on the disk")
            proceed(false)
        }
        storage.core.post(.perform(check), to: 0)
    }

    /// Returns the memory of the keys or the size of the present files, whichever is smaller.
    private func estimateBase(_ executor: Executor) -> (byteCount: Int, mayShrink: Bool) {
        var (keys, hasGarbage) = (0, false)
        executor.withPartitions(storage.core.partitions.all) {
            let keyspaces = executor.call.keyspaces
            (keys, hasGarbage) = (keyspaces.reduce(0) { $0 + $1.usedBytes }, keyspaces.contains { $0.hasGarbage })
        }
        let size = status.withLock { $0.size }
        return (size > 0 ? min(size, keys) : keys, hasGarbage)
    }
}
