// Notes the blocks, groups, consumers, pending entries and producers of a stream before they change.
//
// The parts of a group or consumer are noted before their owner is removed. So the owner is back when their steps run.

internal import ApusProtocol

extension Journal {
    // MARK: Entries

    func noteState(of stream: StreamValue) {
        guard isFirstChange(of: .state) else { return }
        recordForStream { [former = stream.state] stream, journal in
            journal?.noteState(of: stream)
            stream.log.state = former
        }
    }

    func noteBlock(at rank: Int, of stream: StreamValue) { noteBlock(stream.log.blocks[rank].id, of: stream) }

    /// The block need not exist yet.
    func noteBlock(_ id: StreamID, of stream: StreamValue) {
        noteState(of: stream)
        guard isFirstChange(of: .block(id)) else { return }
        let former = stream.log.rank(ofBlock: id).map { stream.log.blocks[$0] }
        let (bytes, lastOffset) = (former?.pack.block.array, former?.lastOffset ?? 0)
        recordForStream(byteCount: bytes?.count ?? 0) { stream, journal in
            journal?.noteBlock(id, of: stream)
            if let rank = stream.log.rank(ofBlock: id) { stream.log.removeBlock(at: rank, memory: stream.memory) }
            guard let pack = bytes?.withBytes({ Listpack(reading: $0).copy(to: stream.memory) }) else { return }
            stream.log.insert(StreamBlock(id: id, pack: pack, lastOffset: lastOffset), memory: stream.memory)
        }
    }

    // MARK: Groups

    /// Notes the existence and the position of a group.
    func note(group name: Bytes, of stream: StreamValue) {
        let former = stream.log.group(named: name).map { ($0.lastID, $0.entriesRead, $0.releaseCount) }
        recordForStream(byteCount: name.count) { [name = name.array] stream, journal in
            name.withBytes { name in
                let present = stream.log.group(named: name)
                guard let (lastID, entriesRead, releaseCount) = former else { return present.map(stream.remove) ?? () }
                if present != nil { journal?.note(group: name, of: stream) }
                let group = present ?? stream.addGroup(name, lastID: lastID, entriesRead: entriesRead)
                (group.lastID, group.entriesRead, group.releaseCount) = (lastID, entriesRead, releaseCount)
            }
        }
    }

    func noteRemoval(of group: StreamGroup, from stream: StreamValue) {
        group.pending.forEach(in: 0..<group.pendingCount) { note(pending: $0.id, of: group) }
        group.forEachConsumer { note(consumer: $0.name, of: group) }
        note(group: group.name, of: stream)
    }

    /// Notes the existence and the times of a consumer.
    func note(consumer name: Bytes, of group: StreamGroup) {
        let former = group.consumer(named: name).map { ($0.seenTime, $0.activeTime) }
        record(for: group, byteCount: name.count) { [name = name.array] stream, group in
            name.withBytes { name in
                guard let (seen, active) = former else {
                    return group.consumer(named: name).map { stream.remove($0, from: group) } ?? ()
                }
                let consumer =
                    stream.consumer(named: name, of: group)
                    ?? stream.addConsumer(name, to: group, seen: seen, active: active)
                (consumer.seenTime, consumer.activeTime) = (seen, active)
            }
        }
    }

    func note(pending id: StreamID, of group: StreamGroup) {
        let former = group.pendingEntry(id)
        let name = former?.consumer?.name.array
        record(for: group, byteCount: name?.count ?? 0) { stream, group in
            guard var entry = former else {
                stream.acknowledge(id, in: group)
                return
            }
            entry.consumer = name?.withBytes(group.consumer)
            stream.put(entry, in: group)
        }
    }

    // MARK: Producers

    /// Their messages are few and short-lived, so all are copied.
    func noteProducers(of stream: StreamValue) {
        guard isFirstChange(of: .producers) else { return }
        var messages: [(producer: [UInt8], name: [UInt8], entry: StreamID, time: Int64)] = []
        stream.log.producers?.forEach { producer in
            let producerName = producer.name.array
            producer.forEach { message in
                messages.append((producerName, message.name.array, message.entry, message.noted))
                return true
            }
        }
        let former = stream.log.producers.map { ($0.limits, $0.counts) }
        recordForStream(byteCount: 96 * messages.count) { [messages] stream, journal in
            journal?.noteProducers(of: stream)
            var budget = Int.max
            _ = stream.log.producers.take()?.freeSlice(budget: &budget, memory: stream.memory)
            guard let (limits, counts) = former else { return }
            let producers = StreamProducers(limits, memory: stream.memory)
            producers.counts = counts
            for (producer, name, entry, time) in messages {
                producer.withBytes { producer in
                    name.withBytes {
                        producers.note($0, from: producer, entry: entry, now: time, memory: stream.memory)
                    }
                }
            }
            stream.log.producers = producers
        }
    }

    private func recordForStream(byteCount: Int = 0, _ step: @escaping (StreamValue, Journal?) -> Void) {
        record(byteCount: byteCount) { step(StreamValue(entry: $0, keyspace: $1), $1.journal(of: $0)) }
    }

    private func record(for group: StreamGroup, byteCount: Int, _ step: @escaping (StreamValue, StreamGroup) -> Void) {
        recordForStream(byteCount: group.name.count + byteCount) { [name = group.name.array] stream, _ in
            if let group = name.withBytes(stream.log.group) { step(stream, group) }
        }
    }
}
