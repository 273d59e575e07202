// Writes streams as commands.
//
// Data that no command can set is lost, such as the seen times of consumers. Entries that XNACK has released are
// assigned to a consumer with an empty name, as in RDB files.

internal import ApusKeyspace
internal import ApusProtocol

extension CommandWriter {
    mutating func write(_ stream: StreamValue, _ key: Bytes) {
        if stream.count == 0 { createEmptyStream(key) }
        stream.forEach { entry in
            write(entry, of: key)
            return true
        }
        write(stream.state, of: key)
        stream.forEachGroup { write($0, of: key) }
    }

    mutating func write(_ entry: StreamEntry, of key: Bytes) {
        begin("XADD", argumentCount: 2 + 2 * entry.fieldCount)
        write(key)
        write(entry.id)
        entry.forEachField { field, value in
            write(field)
            write(value)
        }
    }

    /// Writes XSETID with the stream's metadata. Call it after the entries and before the consumer groups are written.
    mutating func write(_ state: StreamState, of key: Bytes) {
        begin("XSETID", argumentCount: 6)
        write(key)
        write(state.lastID)
        write("ENTRIESADDED")
        write(state.entriesAdded)
        write("MAXDELETEDID")
        write(state.maxDeletedID)
    }

    /// Writes an XADD with MAXLEN 0, which creates the stream and removes the added entry at once.
    mutating func createEmptyStream(_ key: Bytes) {
        begin("XADD", argumentCount: 6)
        write(key)
        for word in ["MAXLEN", "0", "0-1", "x", "y"] { write(word) }
    }

    mutating func write(_ group: StreamGroup, of key: Bytes) {
        begin("XGROUP", argumentCount: 6)
        write("CREATE")
        write(key)
        write(group.name)
        write(group.lastID)
        write("ENTRIESREAD")
        write(group.entriesRead ?? -1)
        group.forEachReleased { write($0, of: key[0..<0], group, key) }
        group.forEachConsumer { consumer in
            guard consumer.pendingCount > 0 else {
                begin("XGROUP", argumentCount: 4)
                write("CREATECONSUMER")
                write(key)
                write(group.name)
                return write(consumer.name)
            }
            group.forEachPending(of: consumer) { pending in
                write(pending, of: consumer.name, group, key)
                return true
            }
        }
    }

    /// Writes the limits and the idempotent ids of producers, with commands of Redis 8.6.
    mutating func write(_ saved: SavedMessages, of key: Bytes) {
        begin("XCFGSET", argumentCount: 5)
        write(key)
        write("IDMP-DURATION")
        write(Int64(saved.limits.seconds))
        write("IDMP-MAXSIZE")
        write(Int64(saved.limits.count))
        for producer in saved.producers {
            for message in producer.messages {
                begin("XIDMPRECORD", argumentCount: 4)
                write(key)
                producer.name.withBytes { write($0) }
                message.name.withBytes { write($0) }
                write(message.entry)
            }
        }
    }

    private mutating func write(_ pending: PendingEntry, of consumer: Bytes, _ group: StreamGroup, _ key: Bytes) {
        begin("XCLAIM", argumentCount: 11)
        write(key)
        write(group.name)
        write(consumer)
        write(0)
        write(pending.id)
        write("TIME")
        write(pending.deliveryTime)
        write("RETRYCOUNT")
        write(pending.deliveryCount)
        write("JUSTID")
        write("FORCE")
    }
}
