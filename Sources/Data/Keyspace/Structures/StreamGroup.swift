// Consumer groups of a stream: their positions, their consumers, and the entries that were delivered but not
// acknowledged.
//
// Pending entries are in two trees. The tree of the group contains their full records, and the tree of their consumer
// only their ids. An entry that a consumer has released (XNACK) has no consumer. Such an entry is in no consumer's tree
// until a consumer claims it. Groups that need the order of the deliveries have a third tree for it
// (`DeliveryOrder.swift`).

public import ApusProtocol

/// A record in a tree that is sorted by name.
protocol NamedRecord: BitwiseCopyable {
    var name: Bytes { get }
}

enum NameOrder<Record: NamedRecord>: TreeContent {
    typealias Element = Record
    typealias Separator = Record

    static func separator(of element: Record) -> Record { element }
}

/// The position directly before or after a name.
struct NameBound<Record: NamedRecord>: TreeBound {
    typealias Content = NameOrder<Record>

    let name: Bytes
    var isAfterEqual = false

    func isAfter(_ record: Record) -> Bool {
        isAfterEqual ? !name.precedes(record.name) : record.name.precedes(name)
    }
}

/// An entry that was delivered but not acknowledged.
public struct PendingEntry: BitwiseCopyable {
    public let id: StreamID
    /// The time of the delivery, in Unix milliseconds. For a released entry, this is the sequence number of the release
    /// in its group, which is lower than the time of any real delivery.
    private(set) var stamp: Int64
    public var deliveryCount: Int64
    /// Nil if the entry was released.
    public var consumer: StreamConsumer?

    public init(id: StreamID, deliveryTime: Int64, deliveryCount: Int64, consumer: StreamConsumer?) {
        (self.id, self.consumer) = (id, consumer)
        (stamp, self.deliveryCount) = (deliveryTime, deliveryCount)
    }

    /// The time of the delivery, in Unix milliseconds. 0 if the entry was released.
    public var deliveryTime: Int64 {
        get { consumer == nil ? 0 : stamp }
        set { stamp = newValue }
    }

    /// The time since the delivery, in milliseconds. −1 if the entry was released.
    public func idleTime(at now: Int64) -> Int64 { consumer == nil ? -1 : max(0, now &- stamp) }

    /// Returns the entry without a consumer. `number` is the sequence number of the release in its group.
    func released(number: Int64) -> PendingEntry {
        PendingEntry(id: id, deliveryTime: number, deliveryCount: deliveryCount, consumer: nil)
    }

    /// Increments `deliveryCount`, unless it is `Int64.max`.
    public mutating func countDelivery() {
        if deliveryCount < .max { deliveryCount += 1 }
    }
}

enum PendingOrder: TreeContent {
    typealias Element = PendingEntry
    typealias Separator = StreamID

    static func separator(of element: PendingEntry) -> StreamID { element.id }
}

enum IDOrder: TreeContent {
    typealias Element = StreamID
    typealias Separator = StreamID

    static func separator(of element: StreamID) -> StreamID { element }
}

// MARK: - Consumers

/// A consumer of a group.
///
/// Memory: one block, with its tree. Owned by the group.
@safe
public struct StreamConsumer: NamedRecord, Equatable {
    private struct Parts {
        var name: StringBlock
        /// See the properties of `StreamConsumer` with the same names.
        var seenTime: Int64
        var activeTime: Int64
        var pending = OrderedTree<IDOrder>()
    }

    private let base: UnsafeMutablePointer<Parts>

    init(name: Bytes, seenTime: Int64, activeTime: Int64, memory: Memory) {
        unsafe base = memory.allocate(MemoryLayout<Parts>.size).assumingMemoryBound(to: Parts.self)
        let block = StringBlock(copying: name, memory: memory)
        unsafe base.initialize(to: Parts(name: block, seenTime: seenTime, activeTime: activeTime))
    }

    public var name: Bytes { unsafe base.pointee.name.bytes }
    public var pendingCount: Int { pending.count }
    /// The time of the last request, in Unix milliseconds.
    public var seenTime: Int64 {
        get { unsafe base.pointee.seenTime }
        nonmutating set { unsafe base.pointee.seenTime = newValue }
    }
    /// The time at which the consumer last got a new or claimed pending entry, in Unix milliseconds. −1: never.
    public var activeTime: Int64 {
        get { unsafe base.pointee.activeTime }
        nonmutating set { unsafe base.pointee.activeTime = newValue }
    }
    var pending: OrderedTree<IDOrder> {
        get { unsafe base.pointee.pending }
        nonmutating _modify { yield unsafe &base.pointee.pending }
    }

    var usedBytes: Int {
        SizeClass.byteCount(MemoryLayout<Parts>.size) + (unsafe base.pointee.name.usedBytes) + pending.usedBytes
    }

    func free(to memory: Memory) {
        pending.free(to: memory)
        unsafe base.pointee.name.free(to: memory)
        unsafe memory.free(UnsafeMutableRawPointer(base), byteCount: MemoryLayout<Parts>.size)
    }

    /// Moves the name if its chunk is being defragmented. The block of the consumer is not moved, because all its
    /// pending entries point to it.
    fileprivate func evacuateName(in memory: Memory) {
        unsafe base.pointee.name.evacuate(in: memory) { unsafe base.pointee.name = $0 }
    }

    public static func == (one: StreamConsumer, other: StreamConsumer) -> Bool { unsafe one.base == other.base }
}

// MARK: - Groups

/// A consumer group. It is valid until it is removed from the stream.
///
/// Memory: one block, with its trees and consumers. Owned by the stream.
@safe
public struct StreamGroup: NamedRecord, Hashable {
    private struct Parts {
        var name: StringBlock
        /// The id of the last delivered entry, unless a command has set another one.
        var lastID: StreamID
        /// The number of entries up to `lastID` that were ever added to the stream. Nil if it is unknown.
        var entriesRead: Int64?
        /// The sequence number of the latest release.
        var releases: Int64 = 0
        var pending = OrderedTree<PendingOrder>()
        var deliveries: OrderedTree<DeliveryOrder>?
        var consumers = OrderedTree<NameOrder<StreamConsumer>>()
    }

    private let base: UnsafeMutablePointer<Parts>

    private init(base: UnsafeMutablePointer<Parts>) { unsafe self.base = base }

    init(name: Bytes, lastID: StreamID, entriesRead: Int64?, memory: Memory) {
        unsafe base = memory.allocate(MemoryLayout<Parts>.size).assumingMemoryBound(to: Parts.self)
        let block = StringBlock(copying: name, memory: memory)
        unsafe base.initialize(to: Parts(name: block, lastID: lastID))
        self.entriesRead = entriesRead
    }

    public static func == (one: StreamGroup, other: StreamGroup) -> Bool { unsafe one.base == other.base }
    public func hash(into hasher: inout Hasher) { hasher.combine(unsafe UInt(bitPattern: base)) }

    public var name: Bytes { unsafe base.pointee.name.bytes }
    public var pendingCount: Int { pending.count }
    public var consumerCount: Int { consumers.count }
    /// The id of the last delivered entry, unless a command has set another one.
    public var lastID: StreamID {
        get { unsafe base.pointee.lastID }
        nonmutating set { unsafe base.pointee.lastID = newValue }
    }
    /// The number of entries up to `lastID` that were ever added to the stream. Nil if it is unknown.
    ///
    /// An overflow or a damaged payload can produce a negative number. Such a number is stored as nil, because replicas
    /// would refuse it in XGROUP SETID.
    public var entriesRead: Int64? {
        get { unsafe base.pointee.entriesRead }
        nonmutating set { unsafe base.pointee.entriesRead = newValue.flatMap { $0 < 0 ? nil : $0 } }
    }
    var releaseCount: Int64 {
        get { unsafe base.pointee.releases }
        nonmutating set { unsafe base.pointee.releases = newValue }
    }

    var pending: OrderedTree<PendingOrder> {
        get { unsafe base.pointee.pending }
        nonmutating _modify { yield unsafe &base.pointee.pending }
    }
    /// The pending entries in the order of their deliveries. Nil until a command needs this order.
    var deliveries: OrderedTree<DeliveryOrder>? {
        get { unsafe base.pointee.deliveries }
        nonmutating _modify { yield unsafe &base.pointee.deliveries }
    }
    var consumers: OrderedTree<NameOrder<StreamConsumer>> {
        get { unsafe base.pointee.consumers }
        nonmutating _modify { yield unsafe &base.pointee.consumers }
    }

    var usedBytes: Int {
        var sum = SizeClass.byteCount(MemoryLayout<Parts>.size) + (unsafe base.pointee.name.usedBytes)
        sum += pending.usedBytes + (deliveries?.usedBytes ?? 0) + consumers.usedBytes
        consumers.forEach(in: 0..<consumers.count) { sum += $0.usedBytes }
        return sum
    }

    /// Frees the pending entries and the consumers, until `budget` is spent. After the first call, the group must only be
    /// freed.
    ///
    /// - Returns: whether all of them are freed.
    func freeContents(budget: inout Int, memory: Memory) -> Bool {
        guard pending.freeSlice(budget: &budget, memory: memory),
            deliveries?.freeSlice(budget: &budget, memory: memory) ?? true
        else { return false }
        while let rank = (0..<consumers.count).last {
            let consumer = consumers[rank]
            guard budget > 0, consumer.pending.freeSlice(budget: &budget, memory: memory) else { return false }
            consumers.remove(rank..<rank + 1, memory: memory) { _ in }
            consumer.free(to: memory)
            budget -= 1
        }
        return true
    }

    func free(to memory: Memory) {
        consumers.forEach(in: 0..<consumers.count) { $0.free(to: memory) }
        consumers.free(to: memory)
        pending.free(to: memory)
        deliveries?.free(to: memory)
        unsafe base.pointee.name.free(to: memory)
        unsafe memory.free(UnsafeMutableRawPointer(base), byteCount: MemoryLayout<Parts>.size)
    }

    // MARK: Defragmentation

    /// Moves the name and the group if their chunks are being defragmented. Returns the moved group, or nil if it was
    /// not moved.
    func evacuated(in memory: Memory) -> StreamGroup? {
        unsafe base.pointee.name.evacuate(in: memory) { unsafe base.pointee.name = $0 }
        var moved: StreamGroup?
        unsafe memory.evacuate(UnsafeMutableRawPointer(base), byteCount: MemoryLayout<Parts>.size) {
            moved = unsafe StreamGroup(base: $0.assumingMemoryBound(to: Parts.self))
        }
        return moved
    }

    /// Moves the nodes of the trees and the names of the consumers if their chunks are being defragmented, until
    /// `budget` is spent.
    ///
    /// - Returns: whether the end was reached.
    func evacuateSlice(from place: inout EvacuationProgress, budget: inout Int, memory: Memory) -> Bool {
        while place.tree < consumerCount + 3 {
            guard budget > 0, evacuateTree(place.tree, from: &place.index, budget: &budget, memory: memory) else {
                return false
            }
            budget -= 1
            place = EvacuationProgress(part: place.part, tree: place.tree + 1)
        }
        return true
    }

    /// Defragments the tree with the given number: all pending entries, the order of the deliveries, the consumers, or
    /// the pending entries of one consumer.
    private func evacuateTree(_ number: Int, from index: inout Int, budget: inout Int, memory: Memory) -> Bool {
        switch number {
        case 0: return pending.evacuateSlice(from: &index, budget: &budget, memory: memory)
        case 1: return deliveries?.evacuateSlice(from: &index, budget: &budget, memory: memory) ?? true
        case 2:
            return consumers.evacuateSlice(from: &index, budget: &budget, memory: memory) {
                $0.evacuateName(in: memory)
                return nil
            }
        default:
            let consumer = consumers[number - 3]
            return consumer.pending.evacuateSlice(from: &index, budget: &budget, memory: memory)
        }
    }

    // MARK: Consumers

    public func consumer(named name: Bytes) -> StreamConsumer? {
        guard let place = consumers.first(after: NameBound(name: name)), place.element.name.isEqual(to: name) else {
            return nil
        }
        return place.element
    }

    /// Adds a consumer. The group must not have a consumer with this name.
    func addConsumer(_ name: Bytes, seenTime: Int64, activeTime: Int64, memory: Memory) -> StreamConsumer {
        let consumer = StreamConsumer(name: name, seenTime: seenTime, activeTime: activeTime, memory: memory)
        consumers.insert(consumer, at: NameBound(name: name), memory: memory)
        return consumer
    }

    /// Removes a consumer with all its pending entries.
    func remove(_ consumer: StreamConsumer, memory: Memory) {
        consumer.pending.forEach(in: 0..<consumer.pending.count) { removeFromPending($0, memory: memory) }
        let path = consumers.path(toLastBefore: NameBound(name: consumer.name, isAfterEqual: true))
        consumers.remove(at: path, memory: memory)
        consumer.free(to: memory)
    }

    // MARK: Pending entries

    public func pendingEntry(_ id: StreamID) -> PendingEntry? {
        guard let place = pending.first(after: PendingOrder.Bound(before: id)), place.element.id == id else {
            return nil
        }
        return place.element
    }

    /// Stores `entry`, and replaces an older record of the same id.
    func put(_ entry: PendingEntry, memory: Memory) {
        if let place = pending.first(after: PendingOrder.Bound(before: entry.id)), place.element.id == entry.id {
            let former = place.element
            place.leaf[place.index] = entry
            noteDelivery(of: entry, insteadOf: former, memory: memory)
            guard former.consumer != entry.consumer else { return }
            former.consumer?.remove(entry.id, memory: memory)
        } else {
            pending.insert(entry, at: PendingOrder.Bound(before: entry.id), memory: memory)
            noteDelivery(of: entry, insteadOf: nil, memory: memory)
        }
        entry.consumer?.pending.insert(entry.id, at: IDOrder.Bound(before: entry.id), memory: memory)
    }

    /// Marks `entry` as released. It comes after all entries that were released earlier.
    func release(_ entry: PendingEntry, memory: Memory) {
        unsafe base.pointee.releases += 1
        put(entry.released(number: unsafe base.pointee.releases), memory: memory)
    }

    /// - Returns: whether the entry was pending.
    @discardableResult
    func acknowledge(_ id: StreamID, memory: Memory) -> Bool {
        guard let entry = removeFromPending(id, memory: memory) else { return false }
        entry.consumer?.remove(id, memory: memory)
        return true
    }

    /// Removes an entry from the trees of the group, but not from the tree of its consumer.
    @discardableResult
    private func removeFromPending(_ id: StreamID, memory: Memory) -> PendingEntry? {
        guard let entry = pendingEntry(id) else { return nil }
        pending.remove(at: pending.path(toLastBefore: PendingOrder.Bound(after: id)), memory: memory)
        noteDelivery(of: nil, insteadOf: entry, memory: memory)
        return entry
    }

    func copy(to memory: Memory) -> StreamGroup {
        let copy = StreamGroup(name: name, lastID: lastID, entriesRead: entriesRead, memory: memory)
        consumers.forEach(in: 0..<consumers.count) { consumer in
            let twin = copy.addConsumer(
                consumer.name,
                seenTime: consumer.seenTime,
                activeTime: consumer.activeTime,
                memory: memory
            )
            consumer.pending.forEach(in: 0..<consumer.pending.count) { id in
                guard var entry = pendingEntry(id) else { preconditionFailure("the group lacks a pending entry") }
                entry.consumer = twin
                copy.put(entry, memory: memory)
            }
        }
        forEachReleased { copy.put($0, memory: memory) }
        unsafe copy.base.pointee.releases = base.pointee.releases
        return copy
    }

    /// Stops the process if an invariant of the trees is violated, or if they do not match.
    func checkInvariants() {
        pending.checkInvariants { $0.id < $1.id }
        checkDeliveries()
        consumers.checkInvariants { $0.name.precedes($1.name) }
        var sum = 0
        consumers.forEach(in: 0..<consumers.count) { consumer in
            consumer.pending.checkInvariants { $0 < $1 }
            consumer.pending.forEach(in: 0..<consumer.pending.count) { id in
                precondition(
                    pendingEntry(id).map { $0.consumer == consumer } ?? false,
                    "a pending entry belongs to another consumer"
                )
            }
            sum += consumer.pending.count
        }
        var released = 0
        pending.forEach(in: 0..<pending.count) { released += $0.consumer == nil ? 1 : 0 }
        precondition(sum + released == pending.count, "the consumers have a wrong number of pending entries")
    }
}

extension StreamConsumer {
    fileprivate func remove(_ id: StreamID, memory: Memory) {
        pending.remove(at: pending.path(toLastBefore: IDOrder.Bound(after: id)), memory: memory)
    }
}
