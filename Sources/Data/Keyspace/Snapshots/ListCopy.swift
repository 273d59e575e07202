// Copies a long list node by node.
//
// At its beginning, the copy numbers the nodes. A node loses its number when it is copied, which happens before its
// elements change. The copy keeps nodes that are removed, so that removing many nodes does not have to copy them.

internal import ApusProtocol

final class ListCopy: GradualCopy, @unchecked Sendable {
    private let list: Quicklist
    /// The index of the next node to copy. All nodes before it are copied or are newer than the snapshot.
    private var next = 0
    /// Nodes that were removed from the list before they were copied.
    private var removed: [ListNode] = []
    private var removedBytes = 0

    init(
        of list: Quicklist,
        _ value: CopiedValue,
        _ payload: Payload,
        _ output: any SnapshotOutput,
        in keyspace: Keyspace
    ) {
        self.list = list
        for index in 0..<list.nodeCount { list[index].copyNumber = UInt32(index + 1) }
        super.init(value, payload, output, in: keyspace)
    }

    override func copyParts(budget: inout Int) -> Bool {
        while budget > 0, let node = removed.popLast() {
            copy(node, &budget)
            removedBytes -= node.usedBytes
            node.free(to: memory)
        }
        while budget > 0, hasStructure, next < list.nodeCount {
            copyNode(next, &budget)
            next += 1
        }
        return removed.isEmpty && (!hasStructure || next >= list.nodeCount)
    }

    private func copy(_ node: ListNode, _ budget: inout Int) {
        let (form, bytes) = node.stored
        add(form, bytes, bytes[0..<0], at: Int(node.copyNumber) - 1)
        budget -= 1 + bytes.count / 512
    }

    /// Copies the node at `index` if the snapshot still needs it (`copyNumber` is not 0).
    fileprivate func copyNode(_ index: Int, _ budget: inout Int) {
        guard list[index].copyNumber != 0 else { return budget -= 1 }
        copy(list[index], &budget)
        list[index].copyNumber = 0
    }

    func didInsertNode(at index: Int) {
        if index < next { next += 1 }
    }

    func willRemoveNodes(_ range: Range<Int>) { next -= range.clamped(to: 0..<next).count }

    /// Takes ownership of a removed node if it is not copied yet. Returns false if the list must free it.
    func keep(_ node: ListNode) -> Bool {
        guard node.copyNumber != 0 else { return false }
        removed.append(node)
        removedBytes += node.usedBytes
        memory.disown(node.usedBytes)
        return true
    }

    override var keptBytes: Int { removedBytes }

    override func freeKeptParts() {
        for node in removed { node.free(to: memory) }
        (removed, removedBytes) = ([], 0)
    }
}

extension Quicklist {
    var listCopy: ListCopy? {
        guard let copy = unsafe base.load(as: Unmanaged<GradualCopy>?.self) else { return nil }
        return unsafe unsafeDowncast(copy.takeUnretainedValue(), to: ListCopy.self)
    }

    /// Must be called before the elements of the node at `index` change.
    @inline(never)
    func preserveNode(_ index: Int) {
        var budget = 0
        listCopy?.copyNode(index, &budget)
    }
}
