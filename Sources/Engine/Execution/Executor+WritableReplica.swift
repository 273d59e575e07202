// Keys that clients change on a writable replica (`replica-read-only no`). The primary does not know of these
// changes, so this node removes the keys itself when they expire.

internal import Commands
internal import Keyspace
internal import Protocol

/// A key with its database.
struct LocalKey: Hashable {
    let database: Int
    let bytes: [UInt8]
}

extension Executor {
    /// Removes the keys in `localKeys` that have expired. Called `hz` times per second.
    public func expireLocalKeys() {
        guard !localKeys.isEmpty else { return }
        for local in localKeys {
            local.bytes.withBytes { bytes in
                let key = core.partitions.key(bytes)
                _ = tryWithPartitions(.only(core.partitions.partition(ofSlot: key.slot))) {
                    let keyspace = call.keyspace(of: key)
                    let mode = keyspace.lazyExpiry
                    defer { keyspace.lazyExpiry = mode }
                    keyspace.lazyExpiry = .remove
                    let isThere = keyspace.contains(key, in: local.database)
                    let expiry = keyspace.lookUp(key, in: local.database, touching: false)?.expiry
                    if !isThere || expiry == nil { localKeys.remove(local) }
                }
            }
        }
    }
}
