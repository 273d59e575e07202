// Reads single keys of a running source with DUMP, in place of a whole snapshot.

internal import ApusLink
internal import ApusSystem

struct KeyDumps: SnapshotSource {
    let shard: ImportSource.Shard
    /// Those of other shards are ignored.
    let keys: [Key]

    func read(into consumer: inout some SnapshotConsumer, onPiece: (Int) throws -> Void) throws {
        let source = RemoteCluster(entry: shard.address, shard.access)
        var keyFinder = KeyFinder(source)
        for (database, keys) in shard.share(of: keys) {
            for some in keys.chunks(of: 100) {
                for case let stored? in try source.dump(some, in: database, &keyFinder).values {
                    try consumer.add(stored)
                    try onPiece(stored.payload.count)
                }
            }
        }
        try consumer.finish()
    }
}

extension RemoteCluster {
    /// Reads keys of the entry node between two readings of its replication offset. A missing key has the value nil.
    func dump(_ keys: ArraySlice<Key>, in database: Int, _ keyFinder: inout KeyFinder) throws -> (
        values: [StoredKey?], offsets: (before: Int, after: Int)
    ) {
        // Servers before version 7 know only the time that is left.
        let isAbsolute = try keyFinder.knows("PEXPIRETIME")
        let reads = keys.flatMap { key -> [Request] in
            [["DUMP", key.name], [isAbsolute ? "PEXPIRETIME" : "PTTL", key.name]]
        }
        let connection = try connection(to: entry)
        try connection.select(database)
        let replies = try connection.callAll([["ROLE"]] + reads + [["ROLE"]])
        let flags = try keyFinder.knows("BLESS") ? connection.pipeline(keys.map { ["BLESS", "GET", $0.name] }) : []
        let values = keys.enumerated().map { index, key -> StoredKey? in
            guard let payload = replies[1 + 2 * index].bytes, let time = replies[2 + 2 * index].integer, time >= -1
            else { return nil }
            let expiry = isAbsolute ? Int64(time) : Clock.unixMilliseconds() + Int64(min(time, 1 << 60))
            return StoredKey(
                key: key,
                payload: payload,
                expiry: time < 0 ? nil : expiry,
                isExpiryKnown: isAbsolute,
                isBlessed: !flags.isEmpty && !flags[index].elements.isEmpty
            )
        }
        return (values, (replies[0].replicationOffset, replies[replies.count - 1].replicationOffset))
    }
}
