// A count-min sketch: rows of counters, each with its own hash function. The least counter of an item is its estimate.
//
//     in RDB files   width, depth, total, the counters row after row

internal import ApusCommands
internal import ApusKeyspace
internal import ApusPersistence
internal import ApusProtocol

struct CountMin {
    /// For clients, because each command visits all rows.
    static let greatestDepth = 2048

    let width: Int
    let depth: Int
    private(set) var total: Int64 = 0
    private var counters: PagedBytes

    init(width: Double, depth: Int, _ check: SizeCheck) throws(CommandError) {
        counters = PagedBytes(count: try check(4 * width * Double(depth)))
        self.width = Int(width)
        self.depth = depth
    }

    private func index(of item: Bytes, in row: Int) -> Int {
        row * width + Int(item.murmur32(seed: UInt32(row))) % width
    }

    func estimate(of item: Bytes) -> UInt32 {
        (0..<depth).reduce(.max) { min($0, counters[word: index(of: item, in: $1)]) }
    }

    /// Returns the new estimate. A counter stays at its greatest value.
    mutating func add(_ amount: Int64, to item: Bytes) -> UInt32 {
        total = total > .max - amount ? .max : total + amount
        return (0..<depth).reduce(.max) { least, row in
            let index = index(of: item, in: row)
            counters[word: index] = UInt32(clamping: UInt64(counters[word: index]) + UInt64(amount))
            return min(least, counters[word: index])
        }
    }

    /// Returns the weighted sum of sketches of this size; nil if a counter does not fit.
    func sum(of terms: [(sketch: CountMin, weight: Int64)]) -> CountMin? {
        var sum = self
        sum.counters = PagedBytes(count: counters.count)
        for index in 0..<width * depth {
            let exact = terms.reduce(Int128(0)) { $0 + Int128($1.weight) * Int128($1.sketch.counters[word: index]) }
            guard let counter = UInt32(exactly: exact) else { return nil }
            if counter != 0 { sum.counters[word: index] = counter }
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
    static let format = ValueFormat(module: "CMSk-TYPE", allowsCopy: true)
    static let missing = CommandError.text("CMS: key does not exist")
    static let present = CommandError.text("CMS: key already exists")

    var usedBytes: Int { counters.usedBytes }

    mutating func freeSlice(budget: inout Int) -> Bool { counters.freeSlice(budget: &budget) }

    func digest(into digest: inout some ValueDigest) {
        digest.append([width, depth, Int(total)])
        counters.forEachPiece { digest.append($0) }
    }

    func checkInvariants() { precondition(counters.count == 4 * width * depth, "counters are missing") }

    func write(to encoder: inout RDBEncoder) {
        encoder.write(moduleNumbers: width, depth, Int(total))
        counters.write(to: &encoder)
    }

    init(from decoder: inout RDBDecoder) throws(RDBError) {
        width = try decoder.readModuleNumber(in: 1...Limit.byteCount)
        depth = try decoder.readModuleNumber(in: Limit.depths)
        total = Int64(clamping: try decoder.readModuleNumber())
        counters = try PagedBytes(count: 4 * Double(width) * Double(depth), from: &decoder)
    }
}
