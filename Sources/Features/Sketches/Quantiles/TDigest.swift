// A t-digest: the distribution of numbers as centroids, which are small near the ends. Source: Dunning, Ertl 2019.
//
// A new number becomes a centroid at its place in the order, and neighbours are joined when there are too many. So no
// read or save changes a value, and all copies of it stay equal.
//
//     in RDB files   compression, least, greatest, capacity, centroids, 0, compressions, weight, 0, the means, the weights

internal import ApusCommands
internal import ApusKeyspace
internal import ApusPersistence
internal import ApusProtocol
internal import Glibc

struct TDigest {
    struct Centroid {
        var mean: Double
        var weight: Int
    }

    static let compressions = 1...1 << 32
    /// The sum of two weights does not overflow.
    static let greatestWeight = Int.max / 2

    let compression: Int
    /// In the order of their means.
    private(set) var centroids: [Centroid] = []
    private(set) var weight = 0
    /// NaN without numbers.
    private(set) var (least, greatest) = (Double.nan, Double.nan)
    private(set) var compressionCount = 0

    init(compression: Int) { self.compression = compression }

    var capacity: Int { 6 * compression + 10 }

    /// The form for estimates. Single numbers between large centroids would make these look much narrower than they are.
    var compressed: TDigest {
        var copy = self
        if centroids.count > 1 { copy.compress() }
        return copy
    }

    mutating func add(_ numbers: [Double]) {
        let sorted = numbers.sorted()
        add(sorted.map { Centroid(mean: $0, weight: 1) }, least: sorted[0], greatest: sorted[sorted.count - 1])
    }

    mutating func add(_ other: TDigest) { add(other.centroids, least: other.least, greatest: other.greatest) }

    /// Merges from the end, so that one number costs no more than moving the greater ones.
    private mutating func add(_ sorted: [Centroid], least: Double, greatest: Double) {
        var (old, new) = (centroids.count, sorted.count)
        centroids += sorted
        var all = centroids.mutableSpan
        while new > 0 {
            let takesOld = old > 0 && all[old - 1].mean > sorted[new - 1].mean
            all[old + new - 1] = takesOld ? all[old - 1] : sorted[new - 1]
            if takesOld { old -= 1 } else { new -= 1 }
        }
        weight += sorted.reduce(0) { $0 + $1.weight }
        self.least = .minimum(self.least, least)
        self.greatest = .maximum(self.greatest, greatest)
        if centroids.count >= capacity - 1 { compress() }
    }

    /// A centroid may grow in proportion to q × (1 − q), where q is its quantile.
    private mutating func compress() {
        let total = Double(weight)
        let scale = Double(compression) / (2 * .pi * total * log(total))
        var (joined, before) = ([centroids[0]], 0.0)
        joined.reserveCapacity(min(capacity, 1024))
        for next in centroids.dropFirst() {
            let last = joined[joined.count - 1]
            let sum = Double(last.weight + next.weight)
            let (from, to) = (before / total, (before + sum) / total)
            if sum * scale <= min(from * (1 - from), to * (1 - to)) {
                let mean = Self.between(last.mean, next.mean, share: Double(next.weight) / sum)
                joined[joined.count - 1] = Centroid(mean: mean, weight: last.weight + next.weight)
            } else {
                before += Double(last.weight)
                joined.append(next)
            }
        }
        centroids = joined
        compressionCount.countOne()
    }

    /// The difference of the ends may overflow.
    static func between(_ low: Double, _ high: Double, share: Double) -> Double {
        min(high, max(low, low * (1 - share) + high * share))
    }

    /// The mean of the numbers between two quantiles.
    func mean(from low: Double, to high: Double) -> Double {
        let (start, end) = ((Double(weight) * low).rounded(.down), (Double(weight) * high).rounded(.up))
        var (before, sum) = (0.0, 0.0)
        // Large numbers are scaled, so that their sum stays finite.
        let scale = max(least.magnitude, greatest.magnitude) > 1e280 ? 0x1p-64 : 1
        for centroid in centroids {
            sum += centroid.mean * scale * max(0, min(end, before + Double(centroid.weight)) - max(start, before))
            before += Double(centroid.weight)
        }
        return weight == 0 ? .nan : sum / (end - start) / scale
    }
}

extension TDigest: Sketch {
    static let kind = ValueKind(module: "TDIS-TYPE")
    static let format = ValueFormat(module: "TDIS-TYPE", allowsCopy: true)
    static let missing = CommandError.text("ERR T-Digest: key does not exist")
    static let present = CommandError.text("ERR T-Digest: key already exists")

    var usedBytes: Int { centroids.usedBytes }

    mutating func freeSlice(budget: inout Int) -> Bool { true }

    func digest(into digest: inout some ValueDigest) {
        let numbers = (weight == 0 ? [] : [least, greatest]) + centroids.map(\.mean)
        digest.append([compression] + numbers.map { Int(truncatingIfNeeded: $0.bitPattern) } + centroids.map(\.weight))
    }

    private var isOrdered: Bool {
        let numbers = [least] + centroids.map(\.mean) + [greatest]
        return centroids.isEmpty || numbers.allSatisfy(\.isFinite) && zip(numbers, numbers.dropFirst()).allSatisfy(<=)
    }

    func checkInvariants() { precondition(isOrdered, "the centroids are out of order") }

    func write(to encoder: inout RDBEncoder) {
        let (low, high) = weight == 0 ? (.greatestFiniteMagnitude, -.greatestFiniteMagnitude) : (least, greatest)
        for number in [Double(compression), low, high] { encoder.write(moduleDouble: number) }
        encoder.write(moduleNumbers: max(capacity, centroids.count), centroids.count, 0, compressionCount)
        for number in [Double(weight), 0] + centroids.map(\.mean) + centroids.map({ Double($0.weight) }) {
            encoder.write(moduleDouble: number)
        }
    }

    init(from decoder: inout RDBDecoder) throws(RDBError) {
        guard let compression = Int(exactly: try decoder.readModuleDouble()), Self.compressions.contains(compression)
        else {
            throw .brokenCollection(offset: decoder.offset)
        }
        self.compression = compression
        let (low, high, _) = (
            try decoder.readModuleDouble(), try decoder.readModuleDouble(), try decoder.readModuleNumber()
        )
        let (count, _) = (try decoder.readModuleNumber(), try decoder.readModuleNumber(in: 0...1))
        compressionCount = try decoder.readModuleNumber(in: Limit.itemCounts)
        let total = try Self.readWeight(&decoder, after: 0) + Self.readWeight(&decoder, after: 0)
        for _ in 0..<count {
            // In Redis, the mean of numbers near both ends of the doubles overflows.
            let mean = try decoder.readModuleDouble()
            centroids.append(Centroid(mean: mean.isFinite ? mean : centroids.last?.mean ?? low, weight: 0))
        }
        for index in centroids.indices {
            centroids[index].weight = try Self.readWeight(&decoder, after: weight)
            weight += centroids[index].weight
        }
        centroids.removeAll { $0.weight == 0 }
        if total == weight + 1, total <= Self.greatestWeight { addUnsavedNumber(least: low, greatest: high) }
        // Rounding in Redis may have moved a mean past its neighbour.
        centroids.sort { $0.mean < $1.mean }
        if let first = centroids.first, let last = centroids.last {
            least = min(low, first.mean)
            greatest = max(high, last.mean)
        }
        guard isOrdered else { throw .brokenCollection(offset: decoder.offset) }
    }

    private static func readWeight(_ decoder: inout RDBDecoder, after sum: Int) throws(RDBError) -> Int {
        guard let weight = Int(exactly: try decoder.readModuleDouble()), (0...greatestWeight - sum).contains(weight)
        else {
            throw .invalidValue(
                "the weights of a t-digest must be whole numbers with a sum below 2^62",
                offset: decoder.offset
            )
        }
        return weight
    }

    /// Redis saves a digest of one number without its centroid. If it has loaded such a digest and added to it, the number
    /// is known only if it is still the least or the greatest.
    private mutating func addUnsavedNumber(least: Double, greatest: Double) {
        let mean =
            if centroids.first?.mean != least { least } else if centroids.last?.mean != greatest { greatest } else {
                centroids[centroids.count / 2].mean
            }
        centroids.append(Centroid(mean: mean, weight: 1))
        weight += 1
    }
}
