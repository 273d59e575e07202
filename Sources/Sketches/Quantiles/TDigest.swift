// A t-digest: the distribution of numbers as centroids, which are small near the ends. Source: Dunning, Ertl 2019.
//
// A new number becomes a centroid at its place in the order, and neighbours are joined when there are too many. So there
// is no buffer that a read or a save would have to merge, and all copies of a value stay equal.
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

    static let compressions = 1...100_000
    /// Doubles count exactly up to here.
    static let greatestWeight = 1 << 53

    let compression: Int
    /// In the order of their means.
    private(set) var centroids: [Centroid] = []
    private(set) var weight = 0
    /// NaN without numbers.
    private(set) var (least, greatest) = (Double.nan, Double.nan)
    private(set) var compressionCount = 0

    init(compression: Int) { self.compression = compression }

    var capacity: Int { 6 * compression + 10 }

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
        guard let compression = Int(exactly: try decoder.readModuleDouble()), (1...1 << 32).contains(compression) else {
            throw .brokenCollection(offset: decoder.offset)
        }
        self.compression = compression
        let (low, high, _) = (
            try decoder.readModuleDouble(), try decoder.readModuleDouble(), try decoder.readModuleNumber()
        )
        let (count, _) = (try decoder.readModuleNumber(), try decoder.readModuleNumber(in: 0...0))
        compressionCount = try decoder.readModuleNumber(in: Limit.itemCounts)
        _ = (try decoder.readModuleDouble(), try decoder.readModuleDouble())
        for _ in 0..<count { centroids.append(Centroid(mean: try decoder.readModuleDouble(), weight: 0)) }
        for index in centroids.indices {
            guard let own = Int(exactly: try decoder.readModuleDouble()), own > 0, own <= Self.greatestWeight - weight,
                centroids[index].mean.isFinite
            else { throw .brokenCollection(offset: decoder.offset) }
            centroids[index].weight = own
            weight += own
        }
        // Rounding in Redis may have moved a mean past its neighbour.
        centroids.sort { $0.mean < $1.mean }
        if let first = centroids.first, let last = centroids.last {
            least = min(low, first.mean)
            greatest = max(high, last.mean)
        }
        guard isOrdered else { throw .brokenCollection(offset: decoder.offset) }
    }
}
