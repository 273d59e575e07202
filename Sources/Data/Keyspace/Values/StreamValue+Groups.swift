// The consumer groups of a stream: their consumers, their positions, and their pending entries.

public import ApusProtocol

extension StreamValue {
    public var groupCount: Int { log.groupCount }

    /// The caller may change the position of the group.
    public func group(named name: Bytes) -> StreamGroup? {
        guard let group = log.group(named: name) else { return nil }
        journal?.note(group: name, of: self)
        return group
    }

    /// Visits the groups in the order of their names.
    public func forEachGroup(_ body: (StreamGroup) -> Void) { log.forEachGroup(body) }

    /// Adds a group. The stream must not have a group with this name.
    @discardableResult
    public func addGroup(_ name: Bytes, lastID: StreamID, entriesRead: Int64?) -> StreamGroup {
        journal?.note(group: name, of: self)
        let group = StreamGroup(name: name, lastID: lastID, entriesRead: entriesRead, memory: memory)
        log.add(group, memory: memory)
        return group
    }

    public func remove(_ group: StreamGroup) {
        journal?.noteRemoval(of: group, from: self)
        log.remove(group, memory: memory)
    }

    // MARK: Positions

    /// Records that the entry `id` was delivered to `group`. The entry must be newer than all entries that the group
    /// had received.
    public func noteRead(_ id: StreamID, by group: StreamGroup) {
        let state = state
        if let read = group.entriesRead, group.lastID >= state.firstID, !mayHaveGaps(from: group.lastID) {
            group.entriesRead = read &+ 1
        } else if state.entriesAdded != 0 {
            group.entriesRead = entriesUpTo(id)
        }
        group.lastID = id
    }

    /// The number of entries that are not delivered to `group` yet. Nil if it is unknown.
    public func lag(of group: StreamGroup) -> Int64? {
        let state = state
        guard state.entriesAdded != 0, state.count > 0 else { return 0 }
        // Entries that were trimmed before the group has read them are not left to read.
        if group.lastID < state.firstID, state.maxDeletedID < state.firstID { return Int64(state.count) }
        if let read = group.entriesRead, !mayHaveGaps(from: group.lastID) { return state.entriesAdded &- read }
        return entriesUpTo(group.lastID).map { state.entriesAdded &- $0 }
    }

    /// Whether an entry from `id` on may have been deleted from the middle of the stream.
    private func mayHaveGaps(from id: StreamID) -> Bool {
        let state = state
        return state.count > 0 && state.maxDeletedID != .zero && id <= state.maxDeletedID
    }

    /// The number of entries up to `id` that were ever added. Nil if the stream's counters do not determine it, for
    /// example for an id in the middle of the stream.
    public func entriesUpTo(_ id: StreamID) -> Int64? {
        let state = state
        guard state.entriesAdded != 0 else { return 0 }
        if state.count == 0, id <= state.lastID { return state.entriesAdded }
        // Deletions may have left a gap before or after `id`, so the number is unknown.
        if id != .zero, id < state.maxDeletedID { return nil }
        if id == state.lastID { return state.entriesAdded }
        guard id < state.lastID, state.maxDeletedID == .zero || state.maxDeletedID < state.firstID else { return nil }
        if id < state.firstID { return state.entriesAdded &- Int64(state.count) }
        return id == state.firstID ? state.entriesAdded &- Int64(state.count) &+ 1 : nil
    }

    // MARK: Consumers

    /// The caller may change the times of the consumer.
    public func consumer(named name: Bytes, of group: StreamGroup) -> StreamConsumer? {
        guard let consumer = group.consumer(named: name) else { return nil }
        journal?.note(consumer: name, of: group)
        return consumer
    }

    /// Adds a consumer. The group must not have a consumer with this name.
    public func addConsumer(_ name: Bytes, to group: StreamGroup, seen: Int64, active: Int64) -> StreamConsumer {
        journal?.note(consumer: name, of: group)
        return group.addConsumer(name, seenTime: seen, activeTime: active, memory: memory)
    }

    /// Removes a consumer with all its pending entries.
    public func remove(_ consumer: StreamConsumer, from group: StreamGroup) {
        consumer.pending.forEach(in: 0..<consumer.pending.count) { willChangePending($0, of: group) }
        journal?.note(consumer: consumer.name, of: group)
        group.remove(consumer, memory: memory)
    }

    // MARK: Pending entries

    /// Records that an entry was delivered. Replaces an older record of the same entry.
    public func put(_ entry: PendingEntry, in group: StreamGroup) {
        willChangePending(entry.id, of: group)
        group.put(entry, memory: memory)
    }

    /// Changes the record of a pending entry. Its consumer must stay the same.
    public func update(_ entry: PendingEntry, in group: StreamGroup) {
        willChangePending(entry.id, of: group)
        group.update(entry, memory: memory)
    }

    /// Records that an entry was released. It is then pending without a consumer, even if it was not pending before.
    public func release(_ entry: PendingEntry, in group: StreamGroup) {
        willChangePending(entry.id, of: group)
        group.release(entry, memory: memory)
    }

    /// Visits the entries that were released, and then those that were delivered at `time` or before, the oldest first.
    /// Stops when `body` returns false. `body` must not change the group.
    ///
    /// - Complexity: O(*n* log *n*) in the number of pending entries at the first call for a group.
    public func forEachPending(of group: StreamGroup, deliveredBy time: Int64, _ body: (PendingEntry) -> Bool) {
        group.orderDeliveries(memory: memory)
        guard let order = group.deliveries else { return }
        order.visit(in: 0..<order.count) { delivery in
            guard let entry = group.pendingEntry(delivery.id), entry.consumer == nil || delivery.stamp <= time else {
                return false
            }
            return body(entry)
        }
    }

    /// Removes a pending entry that was acknowledged. Returns whether it was pending.
    @discardableResult
    public func acknowledge(_ id: StreamID, in group: StreamGroup) -> Bool {
        willChangePending(id, of: group)
        return group.acknowledge(id, memory: memory)
    }

    private func willChangePending(_ id: StreamID, of group: StreamGroup) {
        log.preservePending(id, of: group)
        journal?.note(pending: id, of: group)
    }
}

extension StreamGroup {
    /// Visits the consumers in the order of their names.
    public func forEachConsumer(_ body: (StreamConsumer) -> Void) { consumers.forEach(in: 0..<consumerCount, body) }

    public var firstPendingID: StreamID? { pendingCount == 0 ? nil : pending[0].id }
    public var lastPendingID: StreamID? { pendingCount == 0 ? nil : pending[pendingCount - 1].id }

    /// The first pending entry from `id` on.
    public func pendingEntry(from id: StreamID) -> PendingEntry? {
        pending.first(after: PendingOrder.Bound(before: id))?.element
    }

    /// The number of pending entries without a consumer.
    public var releasedCount: Int {
        var count = pendingCount
        forEachConsumer { count -= $0.pendingCount }
        return count
    }

    /// Visits the pending entries without a consumer in the order of their ids.
    public func forEachReleased(_ body: (PendingEntry) -> Void) {
        var left = releasedCount
        guard left > 0 else { return }
        forEachPending { entry in
            if entry.consumer == nil {
                body(entry)
                left -= 1
            }
            return left > 0
        }
    }

    /// The pending entries without a consumer, in the order in which they were released.
    public var releasedEntries: [PendingEntry] {
        var entries: [PendingEntry] = []
        forEachReleased { entries.append($0) }
        return entries.sorted { ($0.stamp, $0.id) < ($1.stamp, $1.id) }
    }

    /// Visits the pending entries from `first` to `last`, of one consumer or of all, until `body` returns false. `body`
    /// may only change the time and the count of the entry, with `update`.
    public func forEachPending(
        from first: StreamID = .zero,
        through last: StreamID = .greatest,
        of consumer: StreamConsumer? = nil,
        _ body: (PendingEntry) -> Bool
    ) {
        guard let consumer else {
            var place = pending.first(after: PendingOrder.Bound(before: first))
            while let here = place, here.element.id <= last, body(here.element) { place = pending.next(after: here) }
            return
        }
        var place = consumer.pending.first(after: IDOrder.Bound(before: first))
        while let here = place, here.element <= last {
            guard let entry = pendingEntry(here.element) else {
                preconditionFailure("a pending entry of a consumer is missing in its group")
            }
            guard body(entry) else { return }
            place = consumer.pending.next(after: here)
        }
    }

    fileprivate func update(_ entry: PendingEntry, memory: Memory) {
        guard let place = pending.first(after: PendingOrder.Bound(before: entry.id)), place.element.id == entry.id
        else {
            preconditionFailure("the entry is not pending")
        }
        noteDelivery(of: entry, insteadOf: place.element, memory: memory)
        place.leaf[place.index] = entry
    }
}
