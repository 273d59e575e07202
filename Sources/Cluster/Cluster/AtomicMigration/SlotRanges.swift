// Ranges of slots as CLUSTER MIGRATESLOTS and SYNCSLOTS name them.

import ApusProtocol

/// The slots of one migration, in the ranges that the administrator has chosen.
public struct SlotRanges: Equatable, Sendable, CustomStringConvertible {
    public private(set) var ranges: [ClosedRange<Int>] = []
    public private(set) var slots = SlotSet()

    /// Parses pairs of first and last slot, and removes them from the beginning of `words`. Stops at the first word
    /// after a pair that is not a number.
    init(taking words: inout ArraySlice<String>) throws(ClusterError) {
        while let word = words.first, Int64(word) != nil {
            let start = try Self.slot(word)
            words.removeFirst()
            guard let last = words.popFirst() else { throw .rangeWithoutEnd }
            let end = try Self.slot(last)
            guard start <= end else { throw .reversedMigrationRange(start: start, end: end) }
            if let earlier = ranges.first(where: { $0.overlaps(start...end) }) {
                throw .overlappingRange(start...end, earlier)
            }
            insert(start...end)
        }
        guard !ranges.isEmpty else { throw .noRanges }
    }

    /// Reads ranges such as `0-2000`. Nil: one of them is not valid.
    public init?(_ words: some Sequence<Substring>) {
        for word in words {
            let ends = word.split(separator: "-").compactMap { Int($0) }
            guard ends.count == 2, ends[0] >= 0, ends[0] <= ends[1], ends[1] < slotCount else { return nil }
            insert(ends[0]...ends[1])
        }
    }

    /// Parses pairs of first and last slot as Redis does. The ranges are sorted, and adjacent ones are joined.
    public init(pairs words: ArraySlice<String>) throws(ClusterError) {
        let numbers = try words.map { word throws(ClusterError) in
            let slot = try Self.slot(word)
            guard "\(slot)" == word else { throw .invalidSlot }
            return slot
        }
        guard numbers.count % 2 == 0 else { throw .rangeWithoutEnd }
        guard !numbers.isEmpty else { throw .noRanges }
        var next = 0
        for (start, end) in stride(from: 0, to: numbers.count, by: 2).map({ (numbers[$0], numbers[$0 + 1]) }).sorted(
            by: <
        ) {
            guard start <= end else { throw .reversedRange(start: start, end: end) }
            guard start >= next else { throw .slotGivenTwice(start) }
            slots.formUnion(SlotSet(start...end))
            next = end + 1
        }
        ranges = slots.ranges.map { $0.lowerBound...$0.upperBound - 1 }
    }

    private mutating func insert(_ range: ClosedRange<Int>) {
        ranges.append(range)
        slots.formUnion(SlotSet(range))
    }

    private static func slot(_ word: String) throws(ClusterError) -> Int {
        guard let slot = Int(word), (0..<slotCount).contains(slot) else { throw .invalidSlot }
        return slot
    }

    /// The words of the ranges in a command: the first and the last slot of each.
    public var words: [String] { ranges.flatMap { ["\($0.lowerBound)", "\($0.upperBound)"] } }

    /// For example `0-2000 3000-3000`.
    public var description: String { ranges.map { "\($0.lowerBound)-\($0.upperBound)" }.joined(separator: " ") }
}
