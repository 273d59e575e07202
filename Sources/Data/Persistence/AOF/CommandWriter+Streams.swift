// Writes streams as commands.
//
// XCLAIM carries the pending entries and the times of the consumers (`StreamCommands+Restoring`). Other servers accept
// these commands, too. But they drop the times and the pending entries of deleted messages, and assign the entries that
// XNACK has released to a consumer with an empty name.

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
        stream.forEachGroup { write($0, of: key, stream.state) }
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
        write(state.savedEntriesAdded)
        write("MAXDELETEDID")
        write(state.maxDeletedID)
    }

    /// Writes an XADD with MAXLEN 0, which creates the stream and removes the added entry at once.
    mutating func createEmptyStream(_ key: Bytes) {
        begin("XADD", argumentCount: 6)
        write(key)
        for word in ["MAXLEN", "0", "0-1", "x", "y"] { write(word) }
    }

    mutating func write(_ group: StreamGroup, of key: Bytes, _ state: StreamState) {
        begin("XGROUP", argumentCount: 6)
        write("CREATE")
        write(key)
        write(group.name)
        write(group.lastID)
        write("ENTRIESREAD")
        write(min(group.entriesRead ?? -1, state.savedEntriesAdded))
        for entry in group.releasedEntries { claim(entry.id, for: key[0..<0], 0, entry.deliveryCount, group, key) }
        group.forEachConsumer { consumer in
            begin("XGROUP", argumentCount: 4)
            write("CREATECONSUMER")
            write(key)
            write(group.name)
            write(consumer.name)
            group.forEachPending(of: consumer) { pending in
                claim(pending.id, for: consumer.name, pending.deliveryTime, pending.deliveryCount, group, key)
                return true
            }
            claim(.zero, for: consumer.name, consumer.seenTime, consumer.activeTime, group, key)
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

    private mutating func claim(
        _ id: StreamID,
        for consumer: Bytes,
        _ time: Int64,
        _ count: Int64,
        _ group: StreamGroup,
        _ key: Bytes
    ) {
        begin("XCLAIM", argumentCount: 11)
        write(key)
        write(group.name)
        write(consumer)
        write(0)
        write(id)
        write("TIME")
        write(time)
        write("RETRYCOUNT")
        write(count)
        write("JUSTID")
        write("FORCE")
    }
}
