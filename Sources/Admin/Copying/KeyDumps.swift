// Reads single keys of a running source with DUMP, in place of a whole snapshot.

internal import ApusCluster
internal import ApusCoordination
internal import ApusLink
internal import ApusProtocol

struct KeyDumps: SnapshotSource {
    let shard: ImportSource.Shard
    /// Those of other shards are ignored.
    let keys: [Key]

    func read(into consumer: inout some SnapshotConsumer, onPiece: (Int) throws -> Void) throws {
        let connection = try Connection(to: shard.address, shard.access)
        for (database, keys) in Dictionary(grouping: keys.filter { shard.slots.contains($0.slot) }, by: \.database) {
            try connection.select(database)
            for some in keys.chunks(of: 100) {
                let payloads = try connection.callAll(some.map { ["DUMP", $0.name] })
                let times = try connection.pipeline(some.map { ["PEXPIRETIME", $0.name] })
                for (key, (payload, time)) in zip(some, zip(payloads, times)) {
                    guard let bytes = payload.bytes, time.integer != -2 else { continue }
                    let expiry = time.integer.flatMap { $0 < 0 ? nil : Int64($0) }
                    try consumer.add(
                        StoredKey(key: key, payload: bytes, expiry: expiry, isExpiryKnown: time.error == nil)
                    )
                    try onPiece(bytes.count)
                }
            }
        }
        try consumer.finish()
    }
}
