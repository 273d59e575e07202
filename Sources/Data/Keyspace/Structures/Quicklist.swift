// A long list: nodes of some kilobytes in a ring buffer. Both ends are quick to reach, and an element in the middle is
// found by adding up the element counts of the nodes.
//
//     offset   bytes   of the header
//     0        8       address of the copy that a snapshot is making (`ListCopy`), or 0
//     8        8       number of elements
//     16       8       bytes of partition memory that the blocks of the nodes use
//     24       8       address of the ring
//     32       4       number of nodes
//     36       4       position of the first node in the ring
//     40       4       number of positions in the ring, a power of two
//     44       4       number of nodes at each end that are never compressed; 0: no node is compressed
//
// Redis links its nodes. A ring with two words for each node is smaller, and a search through it reads memory in order.

internal import ApusProtocol

/// One of the two ends of a list.
public enum ListEnd: Sendable {
    case head, tail

    public var opposite: ListEnd { self == .head ? .tail : .head }
}

/// A pointer to the header of a long list.
///
/// Memory: header, ring and nodes belong to the entry that points to the header. Invariant: see `checkInvariants`.
@safe
struct Quicklist {
    let base: UnsafeMutableRawPointer

    static let headByteCount = 48
    private static let leastRoom = 2

    init(base: UnsafeMutableRawPointer) { unsafe self.base = base }

    /// Creates a list without nodes.
    init(compressDepth: Int, memory: Memory) {
        unsafe base = memory.allocate(Self.headByteCount)
        unsafe base.storeBytes(of: 0, as: UInt.self)
        (count, blockBytes) = (0, 0)
        (nodeCount, firstPlace, room) = (0, 0, Self.leastRoom)
        self.compressDepth = compressDepth
        let byteCount = Self.leastRoom * MemoryLayout<ListNode>.stride
        unsafe ring = memory.allocate(byteCount).assumingMemoryBound(to: ListNode.self)
    }

    /// Creates a list with the elements of `pack`, and becomes the owner of `pack`.
    init(adopting pack: Listpack, compressDepth: Int, memory: Memory) {
        self.init(compressDepth: compressDepth, memory: memory)
        if pack.isEmpty { pack.free(to: memory) } else { insert(ListNode(pack, count: pack.count), at: 0, memory) }
    }

    func free(to memory: Memory) {
        var budget = Int.max
        _ = freeSlice(budget: &budget, memory: memory)
    }

    /// Frees about `budget` nodes, starting at the tail. After the first call, the list must not be used for anything
    /// else.
    ///
    /// - Returns: whether the whole list is freed.
    func freeSlice(budget: inout Int, memory: Memory) -> Bool {
        while nodeCount > 0 {
            guard budget > 0 else { return false }
            self[nodeCount - 1].free(to: memory)
            nodeCount -= 1
            budget -= 1
        }
        freeHeader(to: memory)
        return true
    }

    private func freeHeader(to memory: Memory) {
        listCopy?.detach()
        unsafe memory.free(ring, byteCount: room * MemoryLayout<ListNode>.stride)
        unsafe memory.free(base, byteCount: Self.headByteCount)
    }

    func copy(to memory: Memory) -> Quicklist {
        let copy = Quicklist(compressDepth: compressDepth, memory: memory)
        for index in 0..<nodeCount { copy.insert(self[index].copy(to: memory), at: index, memory) }
        return copy
    }

    /// The bytes of partition memory that the whole list uses.
    var usedBytes: Int {
        SizeClass.byteCount(Self.headByteCount) + SizeClass.byteCount(room * MemoryLayout<ListNode>.stride) + blockBytes
    }

    /// Returns the listpack of the only node if it is at most half as large as `limit` allows. The list itself is then
    /// freed.
    func unwrap(within limit: ListNodeLimit, memory: Memory) -> Listpack? {
        guard nodeCount == 1, self[0].kind == .listpack,
            self[0].pack.hasRoom(for: 0, inFull: limit.byteCount / 2), count <= limit.count / 2
        else { return nil }
        preserveNode(0)
        let pack = self[0].pack
        freeHeader(to: memory)
        return pack
    }
}

// MARK: - Fields

extension Quicklist {
    private(set) var count: Int {
        get { unsafe base.load(fromByteOffset: 8, as: Int.self) }
        nonmutating set { unsafe base.storeBytes(of: newValue, toByteOffset: 8, as: Int.self) }
    }

    private var blockBytes: Int {
        get { unsafe base.load(fromByteOffset: 16, as: Int.self) }
        nonmutating set { unsafe base.storeBytes(of: newValue, toByteOffset: 16, as: Int.self) }
    }

    private var ring: UnsafeMutablePointer<ListNode> {
        get {
            unsafe UnsafeMutablePointer(bitPattern: base.load(fromByteOffset: 24, as: UInt.self)).unsafelyUnwrapped
        }
        nonmutating set { unsafe base.storeBytes(of: UInt(bitPattern: newValue), toByteOffset: 24, as: UInt.self) }
    }

    private(set) var nodeCount: Int {
        get { field(32) }
        nonmutating set { setField(32, newValue) }
    }

    private var firstPlace: Int {
        get { field(36) }
        nonmutating set { setField(36, newValue) }
    }

    private var room: Int {
        get { field(40) }
        nonmutating set { setField(40, newValue) }
    }

    var compressDepth: Int {
        get { field(44) }
        nonmutating set { setField(44, newValue) }
    }

    private func field(_ offset: Int) -> Int { Int(unsafe base.load(fromByteOffset: offset, as: UInt32.self)) }

    private func setField(_ offset: Int, _ value: Int) {
        unsafe base.storeBytes(of: UInt32(value), toByteOffset: offset, as: UInt32.self)
    }
}

// MARK: - The ring

extension Quicklist {
    /// The node at `index`, counted from the head.
    subscript(index: Int) -> ListNode {
        @inline(__always) get {
            assert(index >= 0 && index < nodeCount)
            return unsafe ring[place(index)]
        }
        nonmutating set { unsafe ring[place(index)] = newValue }
    }

    private func place(_ index: Int) -> Int { (firstPlace &+ index) & (room &- 1) }

    /// Replaces the node at `index` by `node`, which has the same number of elements. The old block must be freed
    /// already.
    func exchange(_ index: Int, for node: ListNode, previousBytes: Int) {
        assert(node.count == self[index].count)
        var node = node
        node.copyNumber = self[index].copyNumber  // The elements are the same.
        self[index] = node
        blockBytes += node.usedBytes - previousBytes
    }

    /// Changes the listpack of the node at `index`. `difference` is the change in its number of elements.
    @inline(__always)
    func changePack<Result>(_ index: Int, by difference: Int, _ body: (inout Listpack) -> Result) -> Result {
        let node = self[index]
        if node.copyNumber != 0 { preserveNode(index) }
        var pack = node.pack
        let previousByteCount = pack.byteCount
        let result = body(&pack)
        self[index] = ListNode(pack, count: node.count + difference)
        if pack.byteCount != previousByteCount {
            blockBytes += pack.usedBytes - SizeClass.byteCount(previousByteCount)
        }
        count += difference
        return result
    }

    /// Inserts `node` before the one at `index`, or at the end.
    func insert(_ node: ListNode, at index: Int, _ memory: Memory) {
        if nodeCount == room { resizeRing(to: room * 2, memory) }
        let last = nodeCount
        nodeCount += 1
        if index < last / 2 {
            firstPlace = (firstPlace - 1) & (room - 1)
            for moved in stride(from: 0, to: index, by: 1) { self[moved] = self[moved + 1] }
        } else {
            for moved in stride(from: last, to: index, by: -1) { self[moved] = self[moved - 1] }
        }
        self[index] = node
        count += node.count
        blockBytes += node.usedBytes
        listCopy?.didInsertNode(at: index)
    }

    /// Removes the nodes in `range`, and moves the nodes on the shorter side to close the gap. A removed node is freed
    /// unless a snapshot's copy takes it over.
    func removeNodes(_ range: Range<Int>, _ memory: Memory) {
        guard !range.isEmpty else { return }
        let copy = listCopy
        for index in range {
            count -= self[index].count
            blockBytes -= self[index].usedBytes
            if !(copy?.keep(self[index]) ?? false) { self[index].free(to: memory) }
        }
        copy?.willRemoveNodes(range)
        let left = nodeCount - range.count
        if range.lowerBound < nodeCount - range.upperBound {
            for index in stride(from: range.lowerBound - 1, through: 0, by: -1) {
                self[index + range.count] = self[index]
            }
            firstPlace = (firstPlace + range.count) & (room - 1)
        } else {
            for index in range.upperBound..<nodeCount { self[index - range.count] = self[index] }
        }
        nodeCount = left
        var wanted = room
        while wanted > Self.leastRoom, left < wanted / 4 { wanted /= 2 }
        if wanted < room { resizeRing(to: wanted, memory) }
    }

    private func resizeRing(to newRoom: Int, _ memory: Memory) {
        let stride = MemoryLayout<ListNode>.stride
        let newRing = unsafe memory.allocate(newRoom * stride).assumingMemoryBound(to: ListNode.self)
        for index in 0..<nodeCount { unsafe newRing[index] = self[index] }
        unsafe memory.free(ring, byteCount: room * stride)
        unsafe ring = newRing
        (firstPlace, room) = (0, newRoom)
    }
}

// MARK: - Defragmentation

extension Quicklist {
    /// Moves the nodes from `index` on if their chunks are being defragmented, until `budget` is spent.
    ///
    /// - Returns: whether the end was reached.
    func evacuateSlice(from index: inout Int, budget: inout Int, memory: Memory) -> Bool {
        if index == 0 {
            unsafe memory.evacuate(ring, byteCount: room * MemoryLayout<ListNode>.stride) {
                unsafe ring = $0.assumingMemoryBound(to: ListNode.self)
            }
        }
        while index < nodeCount {
            guard budget > 0 else { return false }
            var node = self[index]
            node.evacuate(in: memory)
            self[index] = node
            index += 1
            budget -= 1
        }
        return true
    }
}

// MARK: - Reading

extension Quicklist {
    /// The node with the element at `index`, and the position in this node. The search begins at the nearer end.
    func locate(_ index: Int) -> (node: Int, position: Int) {
        assert(index >= 0 && index < count)
        if index < count / 2 {
            var (node, left) = (0, index)
            while left >= self[node].count {
                left -= self[node].count
                node += 1
            }
            return (node, left)
        }
        var (node, left) = (nodeCount - 1, count - index)
        while left > self[node].count {
            left -= self[node].count
            node -= 1
        }
        return (node, self[node].count - left)
    }

    /// The first or last element, valid until the next change. The nodes at the ends are never compressed.
    func element(at end: ListEnd) -> StringValue {
        let node = self[end == .head ? 0 : nodeCount - 1]
        return node.withContent { content in
            switch content {
            case .listpack(let pack): pack.element(at: end)
            case .element(let bytes): .bytes(bytes)
            }
        }
    }

    /// Lends the element at `index`, which must exist.
    func withElement(at index: Int, _ body: (StringValue) -> Void) {
        let (node, position) = locate(index)
        self[node].withContent { content in
            switch content {
            case .listpack(let pack): body(pack.element(atIndex: position))
            case .element(let bytes): body(.bytes(bytes))
            }
        }
    }

    /// Visits the elements from `index` on, towards the tail or backwards, until `body` returns false.
    @inline(__always)
    func visit(from index: Int, backwards: Bool, _ body: (StringValue) -> Bool) {
        guard index >= 0, index < count else { return }
        var (node, position) = locate(index)
        while true {
            let shouldContinue = self[node].withContent { content in
                switch content {
                case .listpack(let pack): pack.visit(from: position, backwards: backwards, body)
                case .element(let bytes): body(.bytes(bytes))
                }
            }
            node += backwards ? -1 : 1
            guard shouldContinue, node >= 0, node < nodeCount else { return }
            position = backwards ? self[node].count - 1 : 0
        }
    }
}

// MARK: - Invariants

extension Quicklist {
    /// Stops the process if an invariant is violated.
    func checkInvariants() {
        precondition(room & (room - 1) == 0 && nodeCount <= room && firstPlace < room, "the ring of nodes is invalid")
        var (elements, bytes) = (0, 0)
        for index in 0..<nodeCount {
            let node = self[index]
            node.checkInvariants()
            precondition(!isOpen(index) || !node.isCompressed, "a node at an end is compressed")
            elements += node.count
            bytes += node.usedBytes
        }
        precondition(elements == count, "the number of elements of a list is wrong")
        precondition(bytes == blockBytes, "the number of bytes of a list is wrong")
    }
}
