// The plain form of a stream: its state, its blocks as they are, its groups, and its producers if it has any.

internal import ApusProtocol

extension StreamLog {
    func write(to writer: inout PlainWriter) {
        writer.write(count: state.count)
        for id in [state.firstID, state.lastID, state.maxDeletedID] { writer.write(id) }
        writer.write(state.entriesAdded)
        writer.write(count: blocks.count)
        blocks.forEach(in: 0..<blocks.count) { block in
            writer.write(block.pack.block)
            writer.write(block.id)
            writer.write(count: Int(block.lastOffset))
        }
        writer.write(count: groupCount)
        forEachGroup { $0.write(to: &writer) }
        producers?.write(to: &writer)
    }

    init(from reader: inout PlainReader, memory: Memory) {
        self.init(memory: memory)
        state = StreamState(
            count: reader.count(),
            firstID: reader.id(),
            lastID: reader.id(),
            maxDeletedID: reader.id(),
            entriesAdded: reader.number()
        )
        for _ in 0..<reader.count() {
            let pack = Listpack(reading: reader.text()).copy(to: memory)
            append(StreamBlock(id: reader.id(), pack: pack, lastOffset: UInt32(reader.count())), memory: memory)
        }
        for _ in 0..<reader.count() { add(StreamGroup(from: &reader, memory: memory), memory: memory) }
        if !reader.isAtEnd { producers = StreamProducers(from: &reader, memory: memory) }
    }
}

extension StreamGroup {
    /// A pending entry names its consumer by its rank plus one. The order of deliveries is built again on demand.
    fileprivate func write(to writer: inout PlainWriter) {
        writer.write(name)
        writer.write(lastID)
        writer.write(optional: entriesRead)
        writer.write(releaseCount)
        writer.write(count: consumerCount)
        consumers.forEach(in: 0..<consumerCount) { consumer in
            writer.write(consumer.name)
            writer.write(consumer.seenTime)
            writer.write(consumer.activeTime)
        }
        writer.write(count: pendingCount)
        pending.forEach(in: 0..<pendingCount) { entry in
            writer.write(entry.id)
            writer.write(entry.stamp)
            writer.write(entry.deliveryCount)
            writer.write(
                count: entry.consumer.map { consumers.rank(of: NameBound<StreamConsumer>(name: $0.name)) + 1 } ?? 0
            )
        }
    }

    fileprivate init(from reader: inout PlainReader, memory: Memory) {
        self.init(name: reader.text(), lastID: reader.id(), entriesRead: reader.optional(), memory: memory)
        releaseCount = reader.number()
        var owners: [StreamConsumer?] = [nil]
        for _ in 0..<reader.count() {
            owners.append(
                addConsumer(reader.text(), seenTime: reader.number(), activeTime: reader.number(), memory: memory)
            )
        }
        for _ in 0..<reader.count() {
            let entry = PendingEntry(
                id: reader.id(),
                deliveryTime: reader.number(),
                deliveryCount: reader.number(),
                consumer: owners[reader.count()]
            )
            put(entry, memory: memory)
        }
    }
}
