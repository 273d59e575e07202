// Keys that clients change on a writable replica (`replica-read-only no`). The primary does not know of these
// changes, so this node removes the keys itself when they expire.

internal import ApusCommands
internal import ApusKeyspace
internal import ApusProtocol

/// Thread: the worker's.
public final class WritableReplica {
    @safe private unowned(unsafe) let executor: Executor
    private let core: Core
    private let call: Call
    /// The keys that clients have changed on this replica, and that may expire.
    private var localKeys = LocalExpiries()

    init(_ executor: Executor) {
        self.executor = executor
        core = executor.core
        call = executor.call
    }

    /// The number of keys with an expiry that clients of this worker have changed on a replica.
    public var localKeyCount: Int { localKeys.count }

    func noteLocalChange(of key: Key, database: Int) {
        localKeys.examine(KeyName(key.bytes.array, in: database), at: 0)
    }

    /// Removes the keys in `localKeys` that have expired. Called `hz` times per second.
    /// After 25 ms, the remaining keys wait for the next call.
    public func expireLocalKeys() {
        guard localKeys.count > 0, !executor.isPaused else { return }
        let (start, limit) = (core.ticks.now(), core.ticks.ticks(microseconds: 25_000))
        while let local = localKeys.due(at: executor.unixNow - 1), core.ticks.now().since(start) <= limit {
            var next: Int64? = executor.unixNow  // The partition may be busy.
            local.bytes.withBytes { bytes in
                let key = core.partitions.key(bytes, in: local.database)
                _ = executor.tryWithPartitions(.only(core.partitions.partition(ofSlot: key.slot))) {
                    let keyspace = call.keyspace(of: key)
                    let entry = keyspace.withLazyExpiry(.remove) { keyspace.lookUpKey(key, in: local.database) }
                    next = entry?.expiry.map { max($0, executor.unixNow) }
                }
            }
            localKeys.examine(local, at: next)
        }
    }
}
