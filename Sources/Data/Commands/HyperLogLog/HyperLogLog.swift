// A HyperLogLog, which estimates the number of distinct elements. Each of its 16384 registers stores the longest run of
// trailing zeros, plus one, among the hashes of its elements. The string has the same layout as in Redis:
//
//     0     4   "HYLL"
//     4     1   0: dense, 1: sparse; then three unused bytes
//     8     8   the cached count, little-endian; if the highest bit is set, the count is out of date
//     16    …   dense: registers of 6 bits, beginning at the lowest bit of the first byte
//               sparse: runs of registers: 00llllll or 01llllll llllllll: l + 1 zeros; 1vvvvvll: l + 1 registers with the
//               value v + 1
//
// - Source: Flajolet and others, “HyperLogLog” (2007). The estimate follows Otmar Ertl, “New cardinality estimation
//   algorithms for HyperLogLog sketches” (2017). The layout is documented by Redis.

internal import ApusKernels
internal import ApusKeyspace
internal import ApusProtocol
internal import Glibc

/// A copy of a HyperLogLog string that can be changed.
struct HyperLogLog {
    private(set) var bytes: [UInt8]
    /// The run before the one that was last looked up. A search for a later register begins there.
    private var recent = RunPlace.first

    static let registerCount = 1 << indexBits
    private static let indexBits = 14
    private static let hashBits = 64 - indexBits
    static let headerByteCount = 16
    static let denseByteCount = headerByteCount + registerCount * 6 / 8
    /// The greatest value that a sparse run can store.
    private static let greatestSparseValue: UInt8 = 32
    private static let longestValueRun = 4

    /// The runs of a sparse string do not cover exactly 16384 registers.
    struct Corrupted: Error {}

    /// Creates an empty HyperLogLog: sparse, with a single run of zeros.
    init() {
        bytes = Array("HYLL".utf8) + [1] + [UInt8](repeating: 0, count: 11)
        Run(value: 0, count: Self.registerCount).append(to: &bytes)
    }

    /// - Parameter bytes: a string for which `isValid` returns true.
    init(_ bytes: Bytes) { self.bytes = bytes.array }

    /// Creates a dense HyperLogLog with the header of the string `former`.
    init(_ registers: MergedRegisters, after former: Bytes) {
        bytes = Kernels.chosen.packed(registers.values, after: former[0..<Self.headerByteCount])
        bytes[4] = 0
    }

    /// Creates the union of dense strings, with the header of the string `former`.
    init(unionOf strings: [Bytes], after former: Bytes) {
        let sources = strings.map { $0[Self.headerByteCount..<$0.count] }
        bytes = Kernels.chosen.union(of: sources, after: former[0..<Self.headerByteCount])
        bytes[4] = 0
    }

    /// Whether `bytes` begin with a valid header and, if dense, have the right length.
    static func isValid(_ bytes: Bytes) -> Bool {
        guard bytes.count >= headerByteCount, bytes.word32(at: 0) == 0x4C4C_5948, bytes[4] <= 1 else { return false }
        return bytes[4] == 1 || bytes.count == denseByteCount
    }

    static func isDense(_ bytes: Bytes) -> Bool { bytes[4] == 0 }

    var isDense: Bool { bytes[4] == 0 }

    // MARK: Elements

    /// Returns the register of an element, and the length of the run of zeros in its hash, plus one.
    static func register(of element: Bytes) -> (index: Int, value: UInt8) {
        let hash = element.murmur64(seed: 0xADC8_3B19)
        let rest = hash >> UInt64(indexBits) | 1 << UInt64(hashBits)
        return (Int(hash & UInt64(registerCount - 1)), UInt8(rest.trailingZeroBitCount + 1))
    }

    /// Raises the register at `index` to `value` if the register is lower. Returns whether the register changed.
    ///
    /// - Parameter limit: the maximum size of a sparse HyperLogLog in bytes. A larger one becomes dense.
    mutating func raise(_ index: Int, to value: UInt8, sparseLimit limit: Int) throws(Corrupted) -> Bool {
        guard !isDense else { return raiseDense(index, to: value) }
        let (run, place) = try run(of: index)
        let (offset, first) = (place.offset, place.register)
        guard run.value < value else { return false }
        guard value <= Self.greatestSparseValue else { return try raiseAsDense(index, to: value) }

        var replacement: [UInt8] = []
        replacement.reserveCapacity(5)
        Run(value: run.value, count: index - first).append(to: &replacement)
        Run(value: value, count: 1).append(to: &replacement)
        Run(value: run.value, count: first + run.count - 1 - index).append(to: &replacement)
        let growth = replacement.count - run.byteCount
        if growth > 0, bytes.count + growth > limit { return try raiseAsDense(index, to: value) }
        bytes.replaceSubrange(offset..<offset + run.byteCount, with: replacement)
        joinRuns(from: recent.offset)
        markOutOfDate()
        return true
    }

    private mutating func raiseAsDense(_ index: Int, to value: UInt8) throws(Corrupted) -> Bool {
        try makeDense()
        return raiseDense(index, to: value)
    }

    private mutating func raiseDense(_ index: Int, to value: UInt8) -> Bool { bytes.raiseDense(index, to: value) }

    /// Returns the position of a register's lowest bit.
    static func densePosition(_ index: Int) -> (offset: Int, shift: UInt16) {
        (headerByteCount + index * 6 / 8, UInt16(index * 6 % 8))
    }

    /// Returns the value of a register in dense bytes.
    static func denseRegister(_ index: Int, of bytes: Bytes) -> UInt8 {
        let (low, shift) = densePosition(index)
        let high = low + 1 < bytes.count ? UInt16(bytes[low + 1]) << 8 : 0
        return UInt8((UInt16(bytes[low]) | high) >> shift & 0x3F)
    }

    /// Returns the value of a register in sparse bytes; nil if the runs end before this register.
    ///
    /// This lookup is the main work of a PFADD that raises no register. For speed, the loop creates no `Run` values.
    static func sparseRegister(_ index: Int, of bytes: Bytes) -> UInt8? {
        var (offset, end) = (headerByteCount, 0)
        while offset < bytes.count {
            let head = bytes[offset]
            offset &+= 1
            if head >= 0x80 {
                end &+= Int(head & 3) &+ 1
                if index < end { return head >> 2 & 0x1F &+ 1 }
            } else if head < 0x40 {
                end &+= Int(head) &+ 1
                if index < end { return 0 }
            } else {
                guard offset < bytes.count else { return nil }
                end &+= (Int(head & 0x3F) << 8 | Int(bytes[offset])) &+ 1
                if index < end { return 0 }
                offset &+= 1
            }
        }
        return nil
    }

    mutating func markOutOfDate() { bytes[15] |= 0x80 }

    // MARK: Runs

    /// A run of registers with the same value.
    struct Run {
        let value: UInt8
        let count: Int
        /// Whether the run needs two bytes.
        var isLong: Bool { value == 0 && count > 64 }
        var byteCount: Int { isReadLong ?? isLong ? 2 : 1 }
        /// Whether the run was stored in the two-byte form, which is also valid for 64 zeros or fewer. Nil if the run
        /// was not decoded from a string.
        private let isReadLong: Bool?

        init(value: UInt8, count: Int) { (self.value, self.count, isReadLong) = (value, count, nil) }

        /// Reads the run at `offset`, which must be within the bytes.
        init(_ bytes: Bytes, at offset: Int) throws(Corrupted) {
            let head = bytes[offset]
            switch head {
            case 0..<0x40: (value, count, isReadLong) = (0, Int(head) + 1, false)
            case 0x40..<0x80:
                guard offset + 1 < bytes.count else { throw Corrupted() }
                (value, count, isReadLong) = (0, (Int(head & 0x3F) << 8 | Int(bytes[offset + 1])) + 1, true)
            default: (value, count, isReadLong) = (head >> 2 & 0x1F + 1, Int(head & 3) + 1, false)
            }
        }

        /// Appends nothing for an empty run.
        func append(to bytes: inout [UInt8]) {
            guard count > 0 else { return }
            guard value == 0 else { return bytes.append(0x80 | (value - 1) << 2 | UInt8(count - 1)) }
            if isLong { bytes.append(0x40 | UInt8((count - 1) >> 8)) }
            bytes.append(UInt8((count - 1) & 0xFF))
        }
    }

    /// Where a run begins.
    private struct RunPlace {
        let offset: Int
        let register: Int

        static let first = RunPlace(offset: headerByteCount, register: 0)
    }

    /// Returns the run that contains the register `index`, and moves `recent` to the run before it, if there is one.
    private mutating func run(of index: Int) throws(Corrupted) -> (run: Run, place: RunPlace) {
        var (place, before) = (recent, RunPlace.first)
        while place.offset < bytes.count {
            let offset = place.offset
            let run = try bytes.withBytes { (bytes) throws(Corrupted) in try Run(bytes, at: offset) }
            if index >= place.register + run.count {
                (before, place) = (
                    place, RunPlace(offset: offset + run.byteCount, register: place.register + run.count)
                )
            } else if offset == recent.offset, recent.register > 0 {
                (place, recent) = (.first, .first)
            } else {
                recent = before
                return (run, place)
            }
        }
        throw Corrupted()
    }

    /// Joins neighbouring runs with the same value among the first few from `start` on.
    private mutating func joinRuns(from start: Int) {
        var (offset, left) = (start, 5)
        while offset < bytes.count, left > 0 {
            left -= 1
            let (head, next) = (bytes[offset], offset + 1 < bytes.count ? bytes[offset + 1] : 0)
            if head & 0x80 == 0 {
                offset += head & 0x40 == 0 ? 1 : 2
                continue
            }
            let count = Int(head & 3) + Int(next & 3) + 2
            if next & 0x80 != 0, head >> 2 == next >> 2, count <= Self.longestValueRun {
                bytes[offset + 1] = head & 0xFC | UInt8(count - 1)
                bytes.remove(at: offset)
            } else {
                offset += 1
            }
        }
    }

    /// Visits all runs of sparse bytes in order.
    static func forEachRun(of bytes: Bytes, _ body: (Run, _ first: Int) -> Void) throws(Corrupted) {
        var (offset, first) = (headerByteCount, 0)
        while offset < bytes.count {
            let run = try Run(bytes, at: offset)
            guard first + run.count <= registerCount else { throw Corrupted() }
            body(run, first)
            offset += run.byteCount
            first += run.count
        }
        guard first == registerCount else { throw Corrupted() }
    }

    mutating func makeDense() throws(Corrupted) {
        guard !isDense else { return }
        var registers = MergedRegisters()
        // The registers have the same values as before, so the cached count stays as valid as it was.
        self = try bytes.withBytes { (bytes) throws(Corrupted) in
            try registers.add(bytes)
            return HyperLogLog(registers, after: bytes)
        }
    }

    // MARK: Counting

    /// Returns the cached count; nil if it is out of date.
    static func cachedCount(of bytes: Bytes) -> UInt64? {
        let count = bytes.word64(at: 8)
        return count >> 63 == 0 ? count : nil
    }

    static func count(of bytes: Bytes) throws(Corrupted) -> UInt64 {
        guard !isDense(bytes) else {
            var registers = MergedRegisters()
            try registers.add(bytes)
            return registers.count
        }
        var histogram = [Int](repeating: 0, count: 64)
        try forEachRun(of: bytes) { run, _ in histogram[Int(run.value)] += run.count }
        return estimate(histogram)
    }

    /// Returns the estimate for registers of which `histogram[v]` have the value v.
    ///
    /// Only a manipulated string can lead to an estimate of 2⁶³ or more, or to infinity. The result is then 2⁶³, which
    /// clients see as −2⁶³. Redis 7.0 and Valkey 9.1 do the same on x86.
    static func estimate(_ histogram: [Int]) -> UInt64 {
        let count = Double(registerCount)
        var sum = count * tau((count - Double(histogram[hashBits + 1])) / count)
        for value in stride(from: hashBits, through: 1, by: -1) { sum = (sum + Double(histogram[value])) * 0.5 }
        sum += count * sigma(Double(histogram[0]) / count)
        let halfOverLogarithmOfTwo = 0.721347520444481703680
        let estimate = (halfOverLogarithmOfTwo * count * count / sum).rounded()
        return estimate < 0x1p63 ? UInt64(estimate) : 1 << 63
    }

    private static func sigma(_ start: Double) -> Double {
        if start == 1 { return .infinity }
        var (power, factor, sum) = (start, 1.0, start)
        while true {
            power *= power
            let before = sum
            sum += power * factor
            factor += factor
            if sum == before { return sum }
        }
    }

    private static func tau(_ start: Double) -> Double {
        if start == 0 || start == 1 { return 0 }
        var (root, factor, sum) = (start, 1.0, 1 - start)
        while true {
            root = root.squareRoot()
            let before = sum
            factor *= 0.5
            sum -= (1 - root) * (1 - root) * factor
            if sum == before { return sum / 3 }
        }
    }
}

extension HyperLogLog {
    /// Counts known elements in both encodings. Returns an error text if a count is wrong.
    static func selfTest() throws(Corrupted) -> StaticString? {
        var (sparse, dense) = (HyperLogLog(), HyperLogLog())
        try dense.makeDense()
        // With this limit, `sparse` is still sparse at 5000 elements and becomes dense later. A higher limit would make
        // the test slow, because each insertion scans the runs.
        for number in 1...100_000 {
            let (index, value) = withIntegerText(Int64(number)) { register(of: $0) }
            _ = try sparse.raise(index, to: value, sparseLimit: 8 << 10)
            _ = try dense.raise(index, to: value, sparseLimit: 0)
            guard number == 100 || number == 5000 || number == 100_000 else { continue }
            let counts = (try sparse.count(), try dense.count())
            guard counts.0 == counts.1 else { return "ERR TESTFAILED sparse and dense disagree" }
            // The limit is six times the standard error for this number of registers.
            guard abs(Double(counts.0) - Double(number)) <= Double(number) * 6 * 1.04 / 128 else {
                return "ERR TESTFAILED the estimate is too far off"
            }
        }
        return nil
    }

    private func count() throws(Corrupted) -> UInt64 {
        try bytes.withBytes { (bytes) throws(Corrupted) in try HyperLogLog.count(of: bytes) }
    }
}

/// The bytes of a dense HyperLogLog, in a copy or in the keyspace.
protocol DenseRegisters {
    subscript(index: Int) -> UInt8 { get set }
}

extension DenseRegisters {
    /// Raises the register at `index` to `value` if it is lower. Returns whether it has changed.
    mutating func raiseDense(_ index: Int, to value: UInt8) -> Bool {
        let (low, shift) = HyperLogLog.densePosition(index)
        let high = min(low + 1, HyperLogLog.denseByteCount - 1)
        let pair = UInt16(self[low]) | UInt16(self[high]) << 8
        guard UInt8(pair >> shift & 0x3F) < value else { return false }
        let changed = pair & ~(0x3F << shift) | UInt16(value) << shift
        self[low] = UInt8(changed & 0xFF)
        if shift > 2 { self[high] = UInt8(changed >> 8) }
        self[15] |= 0x80
        return true
    }
}

extension [UInt8]: DenseRegisters {}
extension MutableBytes: DenseRegisters {}
