// A set of hash slots. Full packet headers contain one as a bitmap of 2048 bytes. Operations work on 64 slots at a
// time.

import ApusProtocol

/// A set of hash slots. A slot is an `Int` in `0 ..< slotCount`.
///
/// Only the 64-bit words from the first to the last slot of the set are stored. This saves memory in a large cluster,
/// where each node owns few slots and stores the sets of all other nodes.
public struct SlotSet: Sendable {
    /// The length of the bitmap in packets.
    public static var byteCount: Int { slotCount / 8 }
    private static var wordCount: Int { slotCount / 64 }

    /// Slot s is bit s % 64 of word s / 64. The bitmap in packets has the same words in little-endian order.
    /// Invariant: neither the first nor the last word is 0.
    private var words: [UInt64] = []
    /// The index that `words[0]` would have in the full bitmap; 0 for the empty set.
    private var start = 0
    /// The number of slots in the set.
    public private(set) var count = 0

    /// The empty set.
    public init() {}

    public init(_ slots: some Sequence<Int>) {
        self.init()
        for slot in slots { insert(slot) }
    }

    /// The set whose bitmap is `bitmap`, which has 2048 bytes.
    public init(bitmap: ArraySlice<UInt8>) {
        precondition(bitmap.count == SlotSet.byteCount, "a slot bitmap has 2048 bytes")
        unsafe bitmap.withUnsafeBytes { bytes in
            func word(_ index: Int) -> UInt64 {
                UInt64(littleEndian: unsafe bytes.loadUnaligned(fromByteOffset: index * 8, as: UInt64.self))
            }
            var (first, end) = (0, SlotSet.wordCount)
            while first < end, word(first) == 0 { first += 1 }
            while end > first, word(end - 1) == 0 { end -= 1 }
            guard first < end else { return }
            start = first
            words = (first..<end).map(word)
            count = words.reduce(0) { $0 + $1.nonzeroBitCount }
        }
    }

    public var isEmpty: Bool { count == 0 }

    public func contains(_ slot: Int) -> Bool { word(slot / 64) & SlotSet.bit(of: slot) != 0 }

    public mutating func insert(_ slot: Int) {
        precondition((0..<slotCount).contains(slot), "there is no such slot")
        guard !contains(slot) else { return }
        let index = slot / 64
        if words.isEmpty {
            (words, start) = ([0], index)
        } else if index < start {
            words.insert(contentsOf: repeatElement(0, count: start - index), at: 0)
            start = index
        } else if index >= start + words.count {
            words.append(contentsOf: repeatElement(0, count: index + 1 - start - words.count))
        }
        words[index - start] |= SlotSet.bit(of: slot)
        count += 1
    }

    public mutating func remove(_ slot: Int) {
        guard contains(slot) else { return }
        words[slot / 64 - start] &= ~SlotSet.bit(of: slot)
        count -= 1
        trim()
    }

    public mutating func formUnion(_ other: SlotSet) {
        guard !other.isEmpty else { return }
        combine(
            other,
            from: isEmpty ? other.start : Swift.min(start, other.start),
            to: Swift.max(end, other.end),
            by: |
        )
    }

    public mutating func subtract(_ other: SlotSet) { combine(other, from: start, to: end) { $0 & ~$1 } }

    public mutating func formIntersection(_ other: SlotSet) {
        combine(other, from: Swift.max(start, other.start), to: Swift.min(end, other.end), by: &)
    }

    public func subtracting(_ other: SlotSet) -> SlotSet {
        var result = self
        result.subtract(other)
        return result
    }

    public func overlaps(_ other: SlotSet) -> Bool {
        stride(from: Swift.max(start, other.start), to: Swift.min(end, other.end), by: 1).contains {
            word($0) & other.word($0) != 0
        }
    }

    public func intersection(_ other: SlotSet) -> SlotSet {
        var result = self
        result.formIntersection(other)
        return result
    }

    /// The slots as ascending half-open ranges, as few as possible.
    public var ranges: [Range<Int>] {
        var ranges: [Range<Int>] = []
        var position = 0
        while let start = next(from: position, inverted: false) {
            let end = next(from: start, inverted: true) ?? slotCount
            ranges.append(start..<end)
            position = end
        }
        return ranges
    }

    /// Appends the 2048 bytes of the bitmap to `bytes`.
    public func appendBitmap(to bytes: inout [UInt8]) {
        bytes.append(contentsOf: repeatElement(0, count: start * 8))
        unsafe words.map { $0.littleEndian }.withUnsafeBytes { unsafe bytes.append(contentsOf: $0) }
        bytes.append(contentsOf: repeatElement(0, count: (SlotSet.wordCount - end) * 8))
    }

    /// The index in the full bitmap just after the last stored word.
    private var end: Int { start + words.count }

    private static func bit(of slot: Int) -> UInt64 { 1 << UInt64(slot % 64) }

    private func word(_ index: Int) -> UInt64 { index >= start && index < end ? words[index - start] : 0 }

    private mutating func combine(
        _ other: SlotSet,
        from first: Int,
        to end: Int,
        by operation: (UInt64, UInt64) -> UInt64
    ) {
        words = (first..<Swift.max(first, end)).map { operation(word($0), other.word($0)) }
        (start, count) = (first, words.reduce(0) { $0 + $1.nonzeroBitCount })
        trim()
    }

    private mutating func trim() {
        guard count > 0 else { return self = SlotSet() }
        while words.last == 0 { words.removeLast() }
        guard words.first == 0 else { return }
        let zeros = words.prefix { $0 == 0 }.count
        words.removeFirst(zeros)
        start += zeros
    }

    /// The first slot from `position` on that is in the set. If `inverted` is true, the first one that is not in the
    /// set.
    fileprivate func next(from position: Int, inverted: Bool) -> Int? {
        guard position < slotCount else { return nil }
        let flip: UInt64 = inverted ? .max : 0
        var index = position / 64
        var bits = (word(index) ^ flip) & (.max << UInt64(position % 64))
        while bits == 0 {
            index += 1
            guard index < (inverted ? SlotSet.wordCount : end) else { return nil }
            bits = word(index) ^ flip
        }
        return index * 64 + bits.trailingZeroBitCount
    }
}

extension SlotSet: Equatable {
    public static func == (left: SlotSet, right: SlotSet) -> Bool {
        left.count == right.count && left.start == right.start && left.words == right.words
    }
}

extension SlotSet: Sequence {
    /// Iterates over the slots in ascending order.
    public struct Iterator: IteratorProtocol {
        fileprivate let set: SlotSet
        fileprivate var position = 0

        public mutating func next() -> Int? {
            guard let slot = set.next(from: position, inverted: false) else { return nil }
            position = slot + 1
            return slot
        }
    }

    public func makeIterator() -> Iterator { Iterator(set: self) }
    public var underestimatedCount: Int { count }
}

extension SlotSet: CustomStringConvertible {
    /// The ranges as nodes.conf writes them: `0-5460 16383`.
    public var description: String { ranges.map(SlotSet.text(of:)).joined(separator: " ") }

    static func text(of range: Range<Int>) -> String {
        range.count == 1 ? "\(range.lowerBound)" : "\(range.lowerBound)-\(range.upperBound - 1)"
    }
}

extension SlotSet {
    /// Parses `slot` or `first-last`.
    package init?(range text: Substring) {
        let bounds = text.split(separator: "-", omittingEmptySubsequences: false).map { Int($0) }
        guard bounds.count <= 2, let first = bounds[0], let last = bounds[bounds.count - 1], first <= last,
            last < slotCount
        else { return nil }
        self.init(first...last)
    }
}
