// A count-min sketch: rows of counters, each with its own hash function. The least counter of an item is its estimate.
//
//     in RDB files   width, depth, total, [the bytes of a counter], the counters row after row
//
// Encoding 1 of Redis 8.12 adds the bytes of a counter. It is written only if they are not 4, so that older servers load
// all other sketches.

internal import ApusCommands
internal import ApusKeyspace
internal import ApusPersistence
internal import ApusProtocol

struct CountMin {
    /// For clients, because each command visits all rows.
    static let greatestDepth = 2048
    static let usualCellSize = 4
    static let cellSizes = [1, 2, 4, 8]

    let width: Int
    let depth: Int
    /// The bytes of a counter. Only Redis 8.12 creates sketches with another size than the usual one.
    let cellSize: Int
    private(set) var total: Int64 = 0
    private var counters: PagedBytes

    init(width: Double, depth: Int, cellSize: Int, _ check: SizeCheck) throws(CommandError) {
        counters = PagedBytes(count: try check(Double(cellSize) * width * Double(depth)))
        (self.width, self.depth, self.cellSize) = (Int(width), depth, cellSize)
    }

    private var greatestCount: Int64 { cellSize == 8 ? .max : 1 << (8 * cellSize) - 1 }

    private subscript(cell index: Int) -> Int64 {
        get {
            guard cellSize != Self.usualCellSize else { return Int64(counters[word: index]) }
            return (0..<cellSize).reduce(Int64(0)) { $0 | Int64(counters[index * cellSize + $1]) << (8 * $1) } & .max
        }
        set {
            guard cellSize != Self.usualCellSize else { return counters[word: index] = UInt32(newValue) }
            for place in 0..<cellSize {
                counters[index * cellSize + place] = UInt8(truncatingIfNeeded: newValue >> (8 * place))
            }
        }
    }

    private func index(of item: Bytes, in row: Int) -> Int {
        row * width + Int(item.murmur32(seed: UInt32(row))) % width
    }

    func estimate(of item: Bytes) -> Int64 { (0..<depth).reduce(.max) { min($0, self[cell: index(of: item, in: $1)]) } }

    /// Returns the new estimate; nil if it is out of range. A counter of the usual size then stays at its greatest value.
    /// In the cases that Redis 8.12 has added, nothing changes then.
    mutating func add(_ amount: Int64, to item: Bytes) -> Int64? {
        func sum(_ count: Int64) -> Int128 { Int128(count) + Int128(amount) }
        let (greatest, saturates) = (greatestCount, cellSize == Self.usualCellSize && amount >= 0)
        if !saturates {
            let sums = (0..<depth).map { sum(self[cell: index(of: item, in: $0)]) }
            guard sums.allSatisfy((0...Int128(greatest)).contains), sum(total) <= Int64.max else { return nil }
        }
        total = max(0, Int64(clamping: sum(total)))
        var least = greatest
        for row in 0..<depth {
            let index = index(of: item, in: row)
            let count = Int64(min(sum(self[cell: index]), Int128(greatest)))
            (self[cell: index], least) = (count, min(least, count))
        }
        return saturates && least == greatest ? nil : least
    }

    /// Returns the weighted sum of sketches of this size; nil if a counter does not fit.
    func sum(of terms: [(sketch: CountMin, weight: Int64)]) -> CountMin? {
        var sum = self
        sum.counters = PagedBytes(count: counters.count)
        for index in 0..<width * depth {
            var exact = Int128(0)
            for (sketch, weight) in terms {
                let next = exact.addingReportingOverflow(Int128(weight) * Int128(sketch[cell: index]))
                guard !next.overflow else { return nil }
                exact = next.partialValue
            }
            guard (0...Int128(greatestCount)).contains(exact) else { return nil }
            if exact != 0 { sum[cell: index] = Int64(exact) }
        }
        let total = terms.reduce(Int128(0)) {
            $0 + Int128(Int64(clamping: Int128($1.weight) * Int128($1.sketch.total)))
        }
        sum.total = max(0, Int64(clamping: total))
        return sum
    }
}

extension CountMin: Sketch, ExactlyStoredValue {
    static let kind = ValueKind(module: "CMSk-TYPE")
    static let format = ValueFormat(module: "CMSk-TYPE", reading: 0...1, allowsCopy: true)
    static let missing = CommandError.text("CMS: key does not exist")
    static let present = CommandError.text("CMS: key already exists")

    var encoding: UInt64 { cellSize == Self.usualCellSize ? 0 : 1 }
    var usedBytes: Int { counters.usedBytes }

    mutating func freeSlice(budget: inout Int) -> Bool { counters.freeSlice(budget: &budget) }

    func digest(into digest: inout some ValueDigest) {
        digest.append([width, depth, Int(total)])
        counters.forEachPiece { digest.append($0) }
    }

    func checkInvariants() { precondition(counters.count == cellSize * width * depth, "counters are missing") }

    func write(to encoder: inout RDBEncoder) {
        encoder.write(moduleNumbers: width, depth, Int(total))
        if encoding == 1 { encoder.write(moduleNumbers: cellSize) }
        counters.write(to: &encoder)
    }

    init(from decoder: inout RDBDecoder) throws(RDBError) {
        width = try decoder.readModuleNumber(in: 1...Limit.byteCount)
        depth = try decoder.readModuleNumber(in: Limit.depths)
        total = Int64(clamping: try decoder.readModuleNumber())
        cellSize = decoder.moduleEncoding == 1 ? try decoder.readModuleNumber(in: 1...8) : Self.usualCellSize
        guard Self.cellSizes.contains(cellSize) else { throw .brokenCollection(offset: decoder.offset) }
        counters = try PagedBytes(count: Double(cellSize) * Double(width) * Double(depth), from: &decoder)
    }
}
