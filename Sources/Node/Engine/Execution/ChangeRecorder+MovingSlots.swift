// A moving slot gets the changes of its keys as commands. Its target cannot run one that names keys of other slots, as
// the gateway allows. So the move gets the result of such a command for each key instead.

internal import ApusCommands
internal import ApusKeyspace
internal import ApusPersistence
internal import ApusProtocol

extension ChangeRecorder {
    /// Adds the results of the last command's effects, if a move needs them. Its partitions must be locked.
    @inline(never)
    func addResults(to effects: Effects, on executor: Executor) {
        let call = executor.call
        var keys: [KeyName] = []
        effects.forEachOfLastCommand { keys += movingKeys(ofSpanning: $1, in: $0) }
        for name in keys {
            ShardAccess(executor).withKey(name) { key in
                let (keyspace, database) = (call.keyspace(of: key), name.database)
                guard let entry = keyspace.lookUp(key, in: database, touching: false) else {
                    return effects.addForMoves("DEL", key, in: database)
                }
                // RESTORE would keep a flag that the key has lost.
                if keyspace.hasHadBlessedKeys { effects.addForMoves("DEL", key, in: database) }
                DumpPayload.encode(entry, in: keyspace, version: executor.payloadVersion).withBytes {
                    effects.addForMoves(
                        "RESTORE",
                        key,
                        entry.expiry ?? 0,
                        $0,
                        "REPLACE" as String,
                        "ABSTTL" as String,
                        in: database
                    )
                }
                if entry.isBlessed { effects.addForMoves("BLESS", "SET", key, "NO-EVICT", in: database) }
            }
        }
    }
}
