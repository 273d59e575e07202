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
        var keys: [(bytes: [UInt8], databases: Range<Int>)] = []
        effects.forEachOfLastCommand { database, command in
            guard let (changed, isInAnyDatabase) = movingKeys(ofSpanning: command) else { return }
            keys += changed.map { ($0, isInAnyDatabase ? 0..<call.databaseCount : database..<database + 1) }
        }
        for (bytes, databases) in keys {
            bytes.withBytes { bytes in
                let key = executor.core.partitions.key(bytes)
                let keyspace = call.keyspace(of: key)
                for database in databases {
                    guard let entry = keyspace.lookUp(key, in: database, touching: false) else {
                        effects.addForMoves("DEL", key, in: database)
                        continue
                    }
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
                }
            }
        }
    }
}
