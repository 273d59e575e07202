// The value of an array: strings at any indexes up to 2⁶⁴ − 2, and a cursor for appending.

internal import ApusKeyspace
internal import ApusPersistence
internal import ApusProtocol

/// A copy shares all nodes of the tree. A write then copies only the nodes on the path to its index.
struct SparseArray {
    private var root = Branch()
    /// The root covers 2^(`shift` + 6) indexes.
    private var shift = Branch.step
    private var totals = Branch.Totals()
    /// The index at which ARINSERT and ARRING write next. `UInt64.max` means that no index is left.
    var cursor: UInt64 = 0

    /// The number of indexes that a branch at the lowest level covers.
    static let sliceSize = 4096

    /// The highest index that has a value, plus one.
    var length: UInt64 { root.isEmpty ? 0 : root.lastIndex(shift: shift) + 1 }

    /// Lends the value at `index`. Returns nil if there is none.
    func withValue<Result>(at index: UInt64, _ body: (Bytes) -> Result) -> Result? {
        covers(index) ? root.withValue(at: index, shift: shift, body) : nil
    }

    /// Visits the values in `range`, in its direction, until `body` returns false.
    func visit(_ range: IndexRange, _ body: (_ index: UInt64, _ value: Bytes) -> Bool) {
        visitLeaves(range) { start, leaf, places in
            for place in places where !leaf.withValue(at: place, { body(start + UInt64(place), $0) }) { return false }
            return true
        }
    }

    /// Like `visit`, for a leaf at a time, with its first index and the places of its values in `range`.
    func visitLeaves(_ range: IndexRange, _ body: (_ start: UInt64, Leaf, SetBits) -> Bool) {
        _ = root.visit(range, base: 0, shift: shift) { start, leaf in
            let places = leaf.present & range.children(from: start, shift: 0)
            return body(start, leaf, SetBits(places, descending: range.isDescending))
        }
    }

    /// Calls `body` with the number of values of each slice that has some.
    func forEachSlice(_ body: (_ count: Int) -> Void) { root.forEachSlice { body($0.reduce(0) { $0 + $1.count }) } }

    mutating func set(_ index: UInt64, to value: Bytes) {
        while !covers(index) {
            if !root.isEmpty { root = Branch(above: root, &totals) }
            shift += Branch.step
        }
        root.set(index, to: value, shift: shift, &totals)
    }

    mutating func remove(_ range: IndexRange) { root.remove(range, base: 0, shift: shift, &totals) }

    private func covers(_ index: UInt64) -> Bool { index >> (shift + Branch.step) == 0 }

    // MARK: Rings

    /// Whether ARRING must rearrange the values: the ring shrinks, or it grows after its cursor has wrapped around.
    func needsResizing(to size: UInt64) -> Bool {
        let length = length
        return size < length || size > length && cursor != 0 && cursor < length
    }

    /// Returns a ring with the newest values, at most `size` and the oldest first. A gap ends the newest values.
    func resized(to size: UInt64) -> SparseArray {
        let length = length
        var (oldest, keptCount) = (cursor % length, UInt64(0))
        while keptCount < min(size, length), case let earlier = (oldest == 0 ? length : oldest) - 1,
            withValue(at: earlier, { _ in }) != nil
        {
            (oldest, keptCount) = (earlier, keptCount + 1)
        }
        var ring = SparseArray()
        for index in 0..<keptCount {
            _ = withValue(at: oldest) { ring.set(index, to: $0) }
            oldest = (oldest + 1) % length
        }
        ring.cursor = keptCount
        return ring
    }
}

/// The plain form comes from `ExactlyStoredValue`, which this file must therefore import.
extension SparseArray: BoxedValue {
    static let kind = ValueKind(name: "array", encodingName: "sliced-array", digestNumber: 7)

    var count: Int { totals.count }
    var usedBytes: Int { totals.byteCount }

    mutating func freeSlice(budget: inout Int) -> Bool {
        while budget > 0, !root.isEmpty {
            let last = length - 1
            remove(IndexRange(last & ~UInt64(Self.sliceSize - 1), last))
            budget -= 64
        }
        return root.isEmpty
    }

    /// Redis hashes each empty place, so it never ends for a very sparse array. Here, such an array hashes its indexes.
    func digest(into digest: inout some ValueDigest) {
        let (hashesGaps, gap) = (length - UInt64(count) <= 1 << 20, Array("(null)".utf8))
        var next: UInt64 = 0
        visit(.all) { index, value in
            if hashesGaps {
                for _ in next..<index { gap.withBytes { digest.append($0) } }
            } else {
                withUnsignedText(index) { digest.append($0) }
            }
            digest.append(value)
            next = index + 1
            return true
        }
    }

    func checkInvariants() {
        var counted = Branch.Totals()
        root.recount(into: &counted)
        precondition(counted == totals, "the totals of an array are wrong")
    }
}
