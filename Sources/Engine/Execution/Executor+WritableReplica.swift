// Keys that clients change on a writable replica (`replica-read-only no`). The primary does not know of these
// changes, so this node removes the keys itself when they expire.

internal import ApusCommands
internal import ApusKeyspace
internal import ApusProtocol

extension Executor {
    /// The number of keys with an expiry that clients of this worker have changed on a replica.
    public var localKeyCount: Int { localKeys.count }

    func noteLocalChange(of key: Key, database: Int) {
        if adopted.isWritableReplica { localKeys.examine(LocalKey(database: database, bytes: key.bytes.array), at: 0) }
    }

    /// Removes the keys in `localKeys` that have expired. Called `hz` times per second.
    /// After 25 ms, the remaining keys wait for the next call.
    public func expireLocalKeys() {
        guard localKeys.count > 0, !isPaused else { return }
        let (start, limit) = (core.ticks.now(), core.ticks.ticks(microseconds: 25_000))
        while let local = localKeys.due(at: unixNow - 1), core.ticks.now().since(start) <= limit {
            var next: Int64? = unixNow  // The partition may be busy.
            local.bytes.withBytes { bytes in
                let key = core.partitions.key(bytes)
                _ = tryWithPartitions(.only(core.partitions.partition(ofSlot: key.slot))) {
                    let keyspace = call.keyspace(of: key)
                    let mode = exchange(&keyspace.lazyExpiry, with: .remove)
                    defer { keyspace.lazyExpiry = mode }
                    next = keyspace.lookUp(key, in: local.database, touching: false)?.expiry.map { max($0, unixNow) }
                }
            }
            localKeys.examine(local, at: next)
        }
    }
}
