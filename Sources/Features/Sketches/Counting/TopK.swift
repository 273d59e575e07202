// The most frequent items of a stream. Source: HeavyKeeper (Gong et al. 2018).
//
// Each row has one cell for an item. Another item lowers the count of that cell with the probability decay^count, and
// takes the cell over at 0.
//
//     in RDB files   k, width, depth, decay, the cells (fingerprint, count), the heap, and its k names with a zero byte
//     heap entry     fingerprint, length of the name (4 bytes each), 8 bytes that Redis ignores, count (4), 4 zeros
//
// The ignored bytes of the first entry have the state of the generator. So all copies of a value draw the same numbers.

internal import ApusCommands
internal import ApusKeyspace
internal import ApusPersistence
internal import ApusProtocol
internal import Glibc

struct TopK {
    struct Leader {
        /// Nil for an unused entry.
        fileprivate(set) var name: [UInt8]?
        fileprivate var fingerprint: UInt32 = 0
        fileprivate(set) var count: UInt32 = 0
    }

    /// For clients, because each addition visits all rows, and may visit all leaders.
    static let (greatestLength, greatestDepth) = (100_000, 2048)

    let width: Int
    let depth: Int
    let decay: Double
    private var cells: PagedBytes
    /// The least count comes first.
    private(set) var heap: [Leader]
    private var nameByteCount = 0
    private var generator: UInt64 = 0

    init(length: Int, width: Int, depth: Int, decay: Double, _ check: SizeCheck) throws(CommandError) {
        cells = PagedBytes(count: try check(8 * Double(width) * Double(depth)))
        self.width = width
        self.depth = depth
        self.decay = decay
        heap = Array(repeating: Leader(), count: length)
    }

    /// The steps of one item.
    var work: Int { 1 + depth / 4 + heap.count / 16 }

    private static func fingerprint(of item: Bytes) -> UInt32 { item.murmur32(seed: 1919) }

    /// The index of the fingerprint. The count follows.
    private func cell(of item: Bytes, in row: Int) -> Int {
        2 * (row * width + Int(item.murmur32(seed: UInt32(row))) % width)
    }

    func place(of item: Bytes) -> Int? {
        let fingerprint = Self.fingerprint(of: item)
        return heap.lastIndex { $0.fingerprint == fingerprint && $0.name?.withBytes(item.order) == 0 }
    }

    func estimate(of item: Bytes) -> UInt32 {
        let (fingerprint, least) = (Self.fingerprint(of: item), place(of: item) == nil ? 0 : heap[0].count)
        return (0..<depth).reduce(0) { greatest, row in
            let cell = cell(of: item, in: row)
            return cells[word: cell] == fingerprint && cells[word: cell + 1] >= least
                ? max(greatest, cells[word: cell + 1]) : greatest
        }
    }

    /// Returns the name that has lost its place.
    mutating func add(_ amount: UInt32, to item: Bytes) -> [UInt8]? {
        let fingerprint = Self.fingerprint(of: item)
        let count = (0..<depth).reduce(0) { max($0, add(amount, to: cell(of: item, in: $1), fingerprint)) }
        guard count >= heap[0].count, count > 0 else { return nil }
        if let place = place(of: item) {
            heap[place].count = count
            siftDown(from: place)
            return nil
        }
        let former = exchange(&heap[0], with: Leader(name: item.array, fingerprint: fingerprint, count: count)).name
        nameByteCount += (heap[0].name?.usedBytes ?? 0) - (former?.usedBytes ?? 0)
        siftDown(from: 0)
        return former
    }

    /// Returns the count that the cell has for the item afterwards.
    private mutating func add(_ amount: UInt32, to cell: Int, _ fingerprint: UInt32) -> UInt32 {
        var (count, rest) = (cells[word: cell + 1], Double(amount))
        defer { cells[word: cell + 1] = count }
        while count > 0, cells[word: cell] != fingerprint {
            // One draw gives the number of attempts until the count falls.
            let attemptCount = max(1, (log(nextShare()) / log1p(-pow(decay, Double(count)))).rounded(.up))
            guard attemptCount <= rest else { return 0 }
            count -= 1
            // The attempt that empties the cell is also the first that counts for the item.
            rest -= count == 0 ? attemptCount - 1 : attemptCount
        }
        cells[word: cell] = fingerprint
        count = UInt32(clamping: UInt64(count) + UInt64(rest))
        return count
    }

    /// Returns a number above 0 and below 1.
    private mutating func nextShare() -> Double {
        var random = SplitMix(state: generator)
        generator &+= 0x9E37_79B9_7F4A_7C15  // The step of `SplitMix`, whose state a file must have.
        return (Double(random.next() >> 12) + 0.5) * 0x1p-52
    }

    private mutating func siftDown(from start: Int) {
        var place = start
        while case var child = 2 * place + 1, child < heap.count {
            if child + 1 < heap.count, heap[child + 1].count < heap[child].count { child += 1 }
            guard heap[child].count <= heap[place].count else { return }
            heap.swapAt(place, child)
            place = child
        }
    }
}

extension TopK: Sketch, ExactlyStoredValue {
    static let kind = ValueKind(module: "TopK-TYPE")
    static let format = ValueFormat(module: "TopK-TYPE", allowsCopy: true)
    static let missing = CommandError.text("TopK: key does not exist")
    static let present = CommandError.text("TopK: key already exists")

    private static let entryByteCount = 24

    var usedBytes: Int { cells.usedBytes + heap.usedBytes + nameByteCount }

    mutating func freeSlice(budget: inout Int) -> Bool {
        while budget > 0, heap.popLast() != nil { budget -= 1 }
        return heap.isEmpty && cells.freeSlice(budget: &budget)
    }

    func digest(into digest: inout some ValueDigest) {
        digest.append([width, depth, Int(truncatingIfNeeded: decay.bitPattern)] + heap.map { Int($0.count) })
        cells.forEachPiece { digest.append($0) }
        for leader in heap { leader.name?.withBytes { digest.append($0) } }
    }

    func checkInvariants() {
        precondition(nameByteCount == heap.reduce(0) { $0 + ($1.name?.usedBytes ?? 0) }, "the names are miscounted")
    }

    func write(to encoder: inout RDBEncoder) {
        encoder.write(moduleNumbers: heap.count, width, depth)
        encoder.write(moduleDouble: decay)
        cells.write(to: &encoder)
        var entries: [UInt8] = []
        for (place, leader) in heap.enumerated() {
            entries.append(Int(leader.fingerprint), byteCount: 4)
            entries.append(leader.name?.count ?? 0, byteCount: 4)
            entries.append(place == 0 ? Int(truncatingIfNeeded: generator) : 0, byteCount: 8)
            entries.append(Int(leader.count), byteCount: 8)
        }
        entries.withBytes { encoder.write(moduleString: $0) }
        for leader in heap { ((leader.name ?? []) + [0]).withBytes { encoder.write(moduleString: $0) } }
    }

    init(from decoder: inout RDBDecoder) throws(RDBError) {
        let length = try decoder.readModuleNumber(in: 1...Int(UInt32.max))
        width = try decoder.readModuleNumber(in: 1...Limit.byteCount)
        depth = try decoder.readModuleNumber(in: Limit.depths)
        decay = try decoder.readModuleDouble()
        cells = try PagedBytes(count: 8 * Double(width) * Double(depth), from: &decoder)
        let entries = try decoder.readModuleString().array
        guard decay > 0, decay <= 1, entries.count == length * Self.entryByteCount else {
            throw .brokenCollection(offset: decoder.offset)
        }
        heap = []
        generator = entries.withBytes { $0.word64(at: 8) }
        for start in stride(from: 0, to: entries.count, by: Self.entryByteCount) {
            let (fingerprint, count) = entries.withBytes { ($0.word32(at: start), $0.word32(at: start + 16)) }
            let name = Array(try decoder.readModuleString().array.dropLast())
            heap.append(Leader(name: name.isEmpty && count == 0 ? nil : name, fingerprint: fingerprint, count: count))
        }
        nameByteCount = heap.reduce(0) { $0 + ($1.name?.usedBytes ?? 0) }
    }
}
