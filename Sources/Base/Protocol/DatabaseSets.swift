// Sets of databases: as people write them, and in one word.

/// Numbers and ranges, such as `1 8-15`.
public struct DatabaseRanges: Equatable, Sendable, CustomStringConvertible {
    /// They ascend, and do not touch.
    public private(set) var ranges: [ClosedRange<Int>] = []

    public init(_ ranges: [ClosedRange<Int>] = []) {
        for range in ranges.sorted(by: { $0.lowerBound < $1.lowerBound }) {
            if let last = self.ranges.last, range.lowerBound - 1 <= last.upperBound {
                self.ranges[self.ranges.count - 1] = last.lowerBound...max(last.upperBound, range.upperBound)
            } else {
                self.ranges.append(range)
            }
        }
    }

    public init(_ mask: DatabaseMask) { self.init(mask.numbers.map { $0...$0 }) }

    /// Spaces or commas separate the items. Returns nil if one is neither a number nor an ascending range.
    public init?(parsing text: [UInt8]) {
        var ranges: [ClosedRange<Int>] = []
        for item in text.split(whereSeparator: { $0 == UInt8(ascii: " ") || $0 == UInt8(ascii: ",") }) {
            let ends = item.split(separator: UInt8(ascii: "-"), maxSplits: 1, omittingEmptySubsequences: false)
                .map { UInt32(String(decoding: $0, as: UTF8.self)) }
            guard let first = ends[0], let last = ends[ends.count - 1], first <= last else { return nil }
            ranges.append(Int(first)...Int(last))
        }
        self.init(ranges)
    }

    public var isEmpty: Bool { ranges.isEmpty }

    public var mask: DatabaseMask {
        ranges.flatMap { $0.clamped(to: 0...DatabaseMask.sharedBit) }.reduce([]) { $0.union(DatabaseMask($1)) }
    }

    public var description: String {
        ranges.map { $0.count == 1 ? "\($0.lowerBound)" : "\($0.lowerBound)-\($0.upperBound)" }.joined(separator: " ")
    }

    public func contains(_ database: Int) -> Bool { ranges.contains { $0.contains(database) } }
}

/// A bit for each database. Those from 63 on share the last one.
public struct DatabaseMask: OptionSet, Sendable {
    public static var sharedBit: Int { 63 }
    public static var all: DatabaseMask { DatabaseMask(rawValue: .max) }

    public let rawValue: UInt64

    public init(rawValue: UInt64) { self.rawValue = rawValue }

    @inline(__always)
    public init(_ database: Int) { rawValue = 1 &<< UInt64(truncatingIfNeeded: min(database, Self.sharedBit)) }

    /// In ascending order.
    public var numbers: UnfoldSequence<Int, UInt64> {
        sequence(state: rawValue) { rest in
            defer { rest &= rest &- 1 }
            return rest == 0 ? nil : rest.trailingZeroBitCount
        }
    }
}
