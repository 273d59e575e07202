// Copies large values for a snapshot part by part, while commands change them. So a command need not wait for the copy
// of a whole value.
//
// A part is a bucket of a hash table, a node of a list, a member of a sorted set, a block or a pending entry of a
// stream, or a piece of a string. The workers copy parts in slices. The structure of the value points to its copy.
// Before the structure changes a part that was not copied yet, that part is copied. If the value is removed as a whole,
// the copy becomes its owner, and frees it when all parts are copied.
//
// Huge elements are pinned instead of copied (`PinnedBytes`), so no structure may change them in place.

internal import ApusProtocol

/// Receives the copies that a snapshot needs. Thread: any.
public protocol SnapshotOutput: AnyObject, Sendable {
    /// Whether the snapshot still needs copies.
    var isOpen: Bool { get }
    /// Lets `fill` add copies of small values.
    func withBatch(_ fill: (EntryBatch) -> Void)
    /// Notes that the value in `slot` is copied in parts from now on.
    func begin(_ copy: GradualCopy, slot: Int)
    func add(_ part: CopiedPart, to copy: GradualCopy)
    /// Notes that the value has moved to `slot`.
    func move(_ copy: GradualCopy, to slot: Int)
}

/// A copy of one large value as it was at the moment of the snapshot. There is a subclass for each structure.
///
/// Thread: the one that has locked the partition with the value, or that has borrowed the value. `value` may be read by
/// any thread.
public class GradualCopy: @unchecked Sendable {
    public let value: CopiedValue
    /// The memory of the value. Defragmentation does not move it.
    private let payload: Payload
    private let output: any SnapshotOutput
    /// The keyspace whose memory contains the value.
    public private(set) unowned var keyspace: Keyspace
    /// Whether the value was removed from its key, so that it belongs to this copy.
    private var isOwner = false
    /// Whether the value's structure still exists and points to this copy.
    private var isAttached = true
    /// The elements that were not passed to `output` yet.
    private var part = CopiedPart(position: 0)

    private static let partByteCount = 32 << 10

    init(_ value: CopiedValue, _ payload: Payload, _ output: any SnapshotOutput, in keyspace: Keyspace) {
        (self.value, self.payload, self.output, self.keyspace) = (value, payload, output, keyspace)
    }

    // MARK: For subclasses

    var memory: Memory { keyspace.memory }
    var hasStructure: Bool { isAttached }

    /// Copies the next parts, until `budget` is spent. Returns whether all parts are copied.
    func copyParts(budget: inout Int) -> Bool { preconditionFailure("each structure has its own subclass") }

    /// The bytes of partition memory that are kept for this copy, mainly removed parts. They are loose.
    var keptBytes: Int { 0 }

    /// Frees removed parts that were kept for this copy.
    func freeKeptParts() {}

    /// Adds an element to the current part. `position` matters only for lists, strings and streams (`isOrdered`).
    final func add(_ number: Int64, _ first: Bytes, _ second: Bytes, at position: Int = 0) {
        if part.byteCount >= Self.partByteCount || value.isOrdered && position != part.position + part.count {
            passOn()
            part = CopiedPart(position: position)
        }
        part.append(number, first, second)
    }

    private func passOn() {
        if part.count > 0 { output.add(part, to: self) }
        part = CopiedPart(position: value.isOrdered ? part.position + part.count : 0)
    }

    // MARK: The life of a copy

    /// Copies the next parts, until `budget` is spent. Returns whether the copy is complete. If so, `end` has been
    /// called.
    fileprivate func advance(budget: inout Int) -> Bool {
        guard memory.keepingLoose({ copyParts(budget: &budget) }) else { return false }
        passOn()
        end()
        return true
    }

    /// Ends the copy, whether or not it is complete. A removed value is freed, or passed to the lazy free list.
    public func end() {
        memory.keepingLoose(freeKeptParts)
        detach()
        guard isOwner else { return }
        isOwner = false
        keyspace.removedCopies.removeAll { $0 === self }
        switch payload {
        case .aggregate(let aggregate): keyspace.lazyFreeList.freeLater(aggregate)
        case .outside(let block): memory.keepingLoose { block.free(to: memory) }
        case .integer, .short, .cold: break
        }
    }

    /// Clears the structure's pointer to this copy. Must be called before a change of encoding frees the structure.
    final func detach() {
        guard isAttached else { return }
        isAttached = false
        payload.gradualCopy = nil
    }

    /// Takes ownership of the value, which was removed. Returns false if the snapshot has ended, in which case the
    /// caller must free the value.
    final func takeOver() -> Bool {
        guard output.isOpen else {
            end()
            return false
        }
        isOwner = true
        memory.disown(payload.outsideUsedBytes)
        keyspace.removedCopies.append(self)
        return true
    }

    /// Notes that the value has moved to another keyspace, or to another slot.
    fileprivate func move(to keyspace: Keyspace, slot: Int) {
        memory.handOver(keptBytes, to: keyspace.memory)
        self.keyspace = keyspace
        if output.isOpen { output.move(self, to: slot) } else { end() }
    }

    /// Moves a removed value from the keyspace of a long command to `keyspace`.
    fileprivate func moveRemovedValue(to keyspace: Keyspace, slot: Int) {
        memory.handOver(payload.outsideUsedBytes, to: keyspace.memory)
        keyspace.removedCopies.append(self)
        move(to: keyspace, slot: slot)
    }
}

// MARK: - Keyspace

extension Keyspace {
    /// Begins to copy the value of `entry` in parts.
    ///
    /// - Parameter database: the number that the database had at the moment of the snapshot.
    func beginCopy(of entry: Entry, _ key: Key, in database: Int, to output: any SnapshotOutput) {
        let payload = entry.payload
        let copy = makeCopy(of: entry, payload, in: database, to: output)
        payload.gradualCopy = copy
        output.begin(copy, slot: key.slot)
    }

    private func makeCopy(
        of entry: Entry,
        _ payload: Payload,
        in database: Int,
        to output: any SnapshotOutput
    ) -> GradualCopy {
        guard case .aggregate(let aggregate) = payload else {
            let value = copiedValue(entry, in: database, count: entry.block.count)
            return StringCopy(of: entry.block, value, payload, output, in: self)
        }
        switch aggregate.encoding {
        case .hashTable:
            let table = unsafe ElementTable(base: aggregate.base)
            let value = copiedValue(entry, in: database, count: table.count, isVolatile: table.volatileCount > 0)
            return TableCopy(of: table, value, payload, output, in: self)
        case .skiplist:
            let members = unsafe SortedMembers(base: aggregate.base)
            let value = copiedValue(entry, in: database, count: members.count)
            return SortedSetCopy(of: members, value, payload, output, in: self)
        case .quicklist:
            let list = unsafe Quicklist(base: aggregate.base)
            let value = copiedValue(entry, in: database, count: list.count, nodeCount: list.nodeCount)
            return ListCopy(of: list, value, payload, output, in: self)
        case .stream:
            let log = unsafe StreamLog(base: aggregate.base)
            let (state, count) = (CopiedStream(log), log.state.count)
            let value = copiedValue(entry, in: database, count: count, nodeCount: log.blocks.count, stream: state)
            return StreamCopy(of: log, value, payload, output, in: self)
        default: preconditionFailure("a value in a single block is copied as a whole")
        }
    }

    private func copiedValue(
        _ entry: Entry,
        in database: Int,
        count: Int,
        nodeCount: Int = 0,
        isVolatile: Bool = false,
        stream: CopiedStream? = nil
    ) -> CopiedValue {
        CopiedValue(
            database: database,
            key: entry.key.array,
            expiry: entry.expiry,
            access: savedAccess(of: entry),
            isBlessed: entry.isBlessed,
            type: entry.type,
            count: count,
            nodeCount: nodeCount,
            isVolatile: isVolatile,
            stream: stream
        )
    }

    /// Continues a copy until `budget` is spent. The value must be in this keyspace.
    ///
    /// - Returns: whether the copy is complete.
    public func advance(_ copy: GradualCopy, budget: Int) -> Bool {
        precondition(copy.keyspace === self, "the value is in another keyspace")
        var left = budget
        return copy.advance(budget: &left)
    }

    /// The running copy of the value of `key`.
    public func gradualCopy(of key: Key, in database: Int) -> GradualCopy? {
        guard let entry = self[database][key.slot].entry(of: key.bytes, hash: key.hash), entry.isOutside else {
            return nil
        }
        return entry.payload.gradualCopy
    }

    /// Takes the removed values of `borrower` that a snapshot still needs.
    ///
    /// - Parameter slot: a slot of this keyspace.
    public func takeRemovedCopies(of borrower: Keyspace, slot: Int) {
        let copies = borrower.removedCopies
        borrower.removedCopies = []
        for copy in copies { copy.moveRemovedValue(to: self, slot: slot) }
    }
}

extension Aggregate {
    /// The running copy of this value for a snapshot. The structure retains the copy.
    var gradualCopy: GradualCopy? {
        get { unsafe placeOfCopy?.pointee?.takeUnretainedValue() }
        nonmutating set {
            guard let place = unsafe placeOfCopy else { return }
            unsafe place.pointee?.release()
            unsafe place.pointee = newValue.map { unsafe .passRetained($0) }
        }
    }

    /// The structures that can be copied in parts begin with a pointer to their copy.
    @unsafe
    private var placeOfCopy: UnsafeMutablePointer<Unmanaged<GradualCopy>?>? {
        switch encoding {
        case .hashTable, .skiplist, .quicklist, .stream:
            unsafe base.assumingMemoryBound(to: Unmanaged<GradualCopy>?.self)
        default: nil
        }
    }
}

extension Payload {
    /// The running copy of this value for a snapshot.
    var gradualCopy: GradualCopy? {
        get {
            switch self {
            case .integer, .short, .cold: nil
            case .outside(let block): block.stringCopy
            case .aggregate(let aggregate): aggregate.gradualCopy
            }
        }
        nonmutating set {
            switch self {
            case .integer, .short, .cold: break
            case .outside(let block): block.stringCopy = newValue as? StringCopy
            case .aggregate(let aggregate): aggregate.gradualCopy = newValue
            }
        }
    }

    var outsideUsedBytes: Int {
        switch self {
        case .integer, .short, .cold: 0
        case .outside(let block): block.usedBytes
        case .aggregate(let aggregate): aggregate.usedBytes
        }
    }

    /// Notes that the value has moved to `keyspace`.
    func didMove(to keyspace: Keyspace, slot: Int) { gradualCopy?.move(to: keyspace, slot: slot) }
}
