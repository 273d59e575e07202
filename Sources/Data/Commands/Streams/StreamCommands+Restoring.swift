// Restores the pending entries and consumers of a stream that was written as commands (`CommandWriter+Streams`).
//
// An append-only file, a slot migration or a primary sends them in one form of XCLAIM, which all servers accept:
//
//     XCLAIM key group consumer 0 id TIME time RETRYCOUNT count JUSTID FORCE
//
// Here, this form sets what a client cannot set:
//
// - The entry becomes pending even if its message was deleted.
// - With the empty consumer and the time 0, the entry is released, as by XNACK.
// - With the id 0-0, `time` is the consumer's seen time, and `count` is its active time.
//
// The claims of clients are recorded with LASTID, so they never have this form.

internal import ApusKeyspace
internal import ApusProtocol

extension Call {
    /// Whether this XCLAIM restores a saved stream.
    var restoresClaim: Bool {
        arguments.count == 12 && host.isReplaying && arguments[6].isWord("TIME") && arguments[8].isWord("RETRYCOUNT")
            && arguments[10].isWord("JUSTID") && arguments[11].isWord("FORCE")
    }

    func propagateTimes(of consumer: StreamConsumer, in group: StreamGroup, under key: Bytes) {
        let (name, seen, active) = (consumer.name, consumer.seenTime, consumer.activeTime)
        propagate("XCLAIM", key, group.name, name, 0, "0-0", "TIME", seen, "RETRYCOUNT", active, "JUSTID", "FORCE")
    }

    func restoreClaim(in group: StreamGroup, of value: StreamValue) throws(CommandError) {
        let (id, time, count) = (try streamID(5), try integer(7), try integer(9))
        let name = arguments[3]
        if id != .zero, name.isEmpty, time == 0 {
            value.release(PendingEntry(id: id, deliveryTime: 0, deliveryCount: count, consumer: nil), in: group)
        } else {
            let consumer = consumer(3, of: group, in: value, under: 1)
            if id == .zero {
                consumer.seenTime = time
                consumer.activeTime = count
            } else {
                let delivery = (0...max(0, now)).contains(time) ? time : now
                value.put(
                    PendingEntry(id: id, deliveryTime: delivery, deliveryCount: count, consumer: consumer),
                    in: group
                )
                consumer.activeTime = now
            }
        }
        noteChange(waking: key(1))
        propagate("XCLAIM", key(1), group.name, name, 0, id, "TIME", time, "RETRYCOUNT", count, "JUSTID", "FORCE")
        reply.array(0)
    }
}
