// A node of the tree in which an array keeps its leaves. Six bits of an index choose a child at each level.
//
// A branch does not know its place. Its caller passes `shift`, the number of bits of an index below its own six, and
// `base`, the first index that it covers.

internal import ApusKeyspace
internal import ApusProtocol

/// Invariant: no child is empty. The children are `leaves` at the shift `Branch.step`, and `branches` above it.
struct Branch {
    /// The sums over a tree, which each change keeps up to date.
    struct Totals: Equatable {
        var count = 0
        var byteCount = 0
    }

    private var present: UInt64 = 0
    private var branches: [Branch] = []
    private var leaves: [Leaf] = []

    static let step = 6

    init() {}

    /// Creates the parent of a root that covers too few indexes.
    init(above child: Branch, _ totals: inout Totals) {
        (present, branches) = (1, [child])
        totals.byteCount += listByteCount
    }

    var isEmpty: Bool { present == 0 }

    private var listByteCount: Int { branches.usedBytes + leaves.usedBytes }

    // MARK: Reading

    func withValue<Result>(at index: UInt64, shift: Int, _ body: (Bytes) -> Result) -> Result? {
        let position = Int(index &>> shift & 63)
        guard present.has(position) else { return nil }
        let rank = present.rank(of: position)
        guard shift == Self.step else { return branches[rank].withValue(at: index, shift: shift - Self.step, body) }
        let leaves = leaves.span  // As in `visit`.
        guard leaves[rank].present.has(Int(index & 63)) else { return nil }
        return leaves[rank].withValue(at: Int(index & 63), body)
    }

    /// The highest index that has a value, counted from `base`. The branch must not be empty.
    func lastIndex(shift: Int) -> UInt64 {
        let start = UInt64(63 - present.leadingZeroBitCount) << shift
        guard shift == Self.step else {
            return start + branches[branches.count - 1].lastIndex(shift: shift - Self.step)
        }
        return start + UInt64(63 - leaves[leaves.count - 1].present.leadingZeroBitCount)
    }

    /// Visits the leaves in `range` with their first indexes, until `body` returns false. Returns whether it has
    /// visited all.
    func visit(_ range: IndexRange, base: UInt64, shift: Int, _ body: (UInt64, Leaf) -> Bool) -> Bool {
        let leaves = leaves.span  // The subscript of the array would copy each leaf.
        for position in SetBits(present & range.children(from: base, shift: shift), descending: range.isDescending) {
            let (rank, start) = (present.rank(of: position), base + UInt64(position) << shift)
            let continues =
                shift == Self.step
                ? body(start, leaves[rank]) : branches[rank].visit(range, base: start, shift: shift - Self.step, body)
            guard continues else { return false }
        }
        return true
    }

    /// Visits the leaves of each branch at the lowest level.
    func forEachSlice(_ body: ([Leaf]) -> Void) {
        if !leaves.isEmpty { body(leaves) }
        for branch in branches { branch.forEachSlice(body) }
    }

    /// Counts the whole tree again, and checks its invariant.
    func recount(into totals: inout Totals) {
        precondition(present.nonzeroBitCount == branches.count + leaves.count, "a child has no bit")
        precondition(!branches.contains(where: \.isEmpty) && !leaves.contains { $0.present == 0 }, "a child is empty")
        totals.byteCount += leaves.reduce(listByteCount) { $0 + $1.usedBytes }
        totals.count += leaves.reduce(0) { $0 + $1.count }
        for branch in branches { branch.recount(into: &totals) }
    }

    // MARK: Changing

    mutating func set(_ index: UInt64, to value: Bytes, shift: Int, _ totals: inout Totals) {
        let position = Int(index &>> shift & 63)
        let rank = present.rank(of: position)
        totals.byteCount -= listByteCount  // A list that a copy shares is replaced, and may get another capacity.
        defer { totals.byteCount += listByteCount }
        if !present.has(position) {
            present |= 1 &<< position
            if shift == Self.step { leaves.insert(Leaf(), at: rank) } else { branches.insert(Branch(), at: rank) }
        }
        guard shift == Self.step else { return branches[rank].set(index, to: value, shift: shift - Self.step, &totals) }
        totals.change(&leaves[rank]) { $0.set(Int(index & 63), to: value) }
    }

    mutating func remove(_ range: IndexRange, base: UInt64, shift: Int, _ totals: inout Totals) {
        totals.byteCount -= listByteCount
        defer { totals.byteCount += listByteCount }
        for position in SetBits(present & range.children(from: base, shift: shift), descending: true) {
            let (rank, start) = (present.rank(of: position), base + UInt64(position) << shift)
            if shift == Self.step {
                totals.change(&leaves[rank]) { $0.remove(range.children(from: start, shift: 0)) }
                guard leaves[rank].present == 0 else { continue }
                leaves.remove(at: rank)
            } else {
                branches[rank].remove(range, base: start, shift: shift - Self.step, &totals)
                guard branches[rank].isEmpty else { continue }
                branches.remove(at: rank)
            }
            present ^= 1 &<< position
        }
        if isEmpty { self = Branch() }
    }
}

extension Branch.Totals {
    @inline(__always)
    fileprivate mutating func change(_ leaf: inout Leaf, _ body: (inout Leaf) -> Void) {
        (count, byteCount) = (count - leaf.count, byteCount - leaf.usedBytes)
        body(&leaf)
        (count, byteCount) = (count + leaf.count, byteCount + leaf.usedBytes)
    }
}
