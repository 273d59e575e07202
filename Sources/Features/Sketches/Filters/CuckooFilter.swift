// A cuckoo filter that grows by layers. Each fingerprint has the place that Redis would give it, and nothing is random.
//
//     in RDB files   layers, buckets, items, deletions, bucket size, iterations, expansion; for each layer: buckets, bytes
//     header         items, buckets, deletions, layers (8 bytes each), bucket size, iterations, expansion (2 each)

internal import ApusCommands
internal import ApusKeyspace
internal import ApusPersistence
internal import ApusProtocol

struct CuckooFilter {
    struct Hash {
        /// Never 0, which marks a free slot.
        fileprivate let fingerprint: UInt8
        fileprivate let first: UInt64

        fileprivate var second: UInt64 { first ^ UInt64(fingerprint) &* 0x5BD1_E995 }
    }

    static let bucketSizes = 1...255
    static let iterationLimits = 1...65_535
    static let expansions = 0...32_768
    private static let layerCounts = 1...65_536

    /// That of the first layer. The buckets of each layer are a power of two.
    let bucketCount: Int
    let bucketSize: Int
    let iterationLimit: Int
    let expansion: Int
    private(set) var itemCount = 0
    private(set) var deletionCount = 0
    private var layers: [PagedBytes] = []
    private(set) var usedBytes = 0

    init(capacity: Int, bucketSize: Int, iterationLimit: Int, expansion: Int, _ check: SizeCheck) throws(CommandError) {
        func powerOfTwo(_ least: Int) -> Int { least <= 1 ? 1 : 1 << (Int.bitWidth - (least - 1).leadingZeroBitCount) }
        bucketCount = powerOfTwo(min(capacity / bucketSize, 1 << 61))
        self.expansion = expansion == 0 ? 0 : powerOfTwo(expansion)
        self.bucketSize = bucketSize
        self.iterationLimit = iterationLimit
        append(PagedBytes(count: try check(Double(bucketCount) * Double(bucketSize))))
    }

    private mutating func append(_ layer: PagedBytes) {
        layers.append(layer)
        usedBytes += layer.usedBytes + 2 * MemoryLayout<PagedBytes>.stride
    }

    @inline(__always)
    private func bucket(of hash: UInt64, in layer: Int) -> Int {
        Int(truncatingIfNeeded: hash) & (layers[layer].count / bucketSize - 1)
    }

    @inline(__always)
    private func slots(of hash: UInt64, in layer: Int) -> Range<Int> {
        let start = bucket(of: hash, in: layer) * bucketSize
        return start..<start + bucketSize
    }

    /// Returns the first slot of an item's two buckets that has this byte.
    private func slot(with byte: UInt8, for hash: Hash, in layer: Int) -> Int? {
        let pages = layers[layer]
        return slots(of: hash.first, in: layer).first { pages[$0] == byte }
            ?? slots(of: hash.second, in: layer).first { pages[$0] == byte }
    }

    /// Replaces a byte in the first of some layers that has it. Returns whether there is one.
    private mutating func replace(_ old: UInt8, by new: UInt8, for hash: Hash, in order: some Sequence<Int>) -> Bool {
        for layer in order {
            guard let slot = slot(with: old, for: hash, in: layer) else { continue }
            layers[layer][slot] = new
            return true
        }
        return false
    }

    func count(of hash: Hash) -> Int {
        layers.indices.reduce(0) { sum, layer in
            [hash.first, hash.second].reduce(sum) {
                $0 + slots(of: $1, in: layer).count { layers[layer][$0] == hash.fingerprint }
            }
        }
    }

    /// If it throws, nothing has changed.
    mutating func add(_ hash: Hash, layerLimit: Int, _ check: SizeCheck) throws(CommandError) {
        if !replace(0, by: hash.fingerprint, for: hash, in: layers.indices.reversed()), !displace(for: hash) {
            guard expansion > 0 else { throw .text("Filter is full") }
            guard layers.count < min(layerLimit, Self.layerCounts.upperBound) else {
                throw .text("Maximum expansions reached")
            }
            append(PagedBytes(count: try check(Double(layers[layers.count - 1].count) * Double(expansion))))
            _ = replace(0, by: hash.fingerprint, for: hash, in: [layers.count - 1])
        }
        itemCount.countOne()
    }

    /// Moves fingerprints of the newest layer to their other buckets, until one finds a free slot. Otherwise, it undoes
    /// the moves.
    private mutating func displace(for hash: Hash) -> Bool {
        let layer = layers.count - 1
        var (fingerprint, bucket, path) = (hash.fingerprint, bucket(of: hash.first, in: layer), [Int]())
        for step in 0..<iterationLimit {
            path.append(bucket * bucketSize + step % bucketSize)
            swap(&fingerprint, &layers[layer][path[step]])
            let other = Hash(fingerprint: fingerprint, first: UInt64(bucket)).second
            if let free = slots(of: other, in: layer).first(where: { layers[layer][$0] == 0 }) {
                layers[layer][free] = fingerprint
                return true
            }
            bucket = self.bucket(of: other, in: layer)
        }
        for slot in path.reversed() { swap(&fingerprint, &layers[layer][slot]) }
        return false
    }

    /// The bytes that `compact` visits.
    var compactionWork: Int { layers.dropFirst().reduce(0) { $0 + $1.count } }
    /// Whether the next removal will compact the layers.
    var isWasteful: Bool { layers.count > 1 && Double(deletionCount + 1) > Double(itemCount - 1) * 0.1 }

    mutating func remove(_ hash: Hash) {
        let compacts = isWasteful
        guard replace(hash.fingerprint, by: 0, for: hash, in: layers.indices.reversed()) else { return }
        itemCount = max(0, itemCount - 1)
        deletionCount.countOne()
        if compacts { compact(stopsEarly: true) }
    }

    /// Moves fingerprints to older layers, and removes the newest layers if these become empty.
    ///
    /// - Parameter stopsEarly: whether it ends with the first layer that keeps some.
    mutating func compact(stopsEarly: Bool) {
        for layer in layers.indices.dropFirst().reversed() {
            var isEmpty = true
            for slot in 0..<layers[layer].count where layers[layer][slot] != 0 {
                let hash = Hash(fingerprint: layers[layer][slot], first: UInt64(slot / bucketSize))
                let isMoved = replace(0, by: hash.fingerprint, for: hash, in: 0..<layer)
                if isMoved { layers[layer][slot] = 0 } else { isEmpty = false }
            }
            if isEmpty, layer == layers.count - 1 {
                usedBytes -= layers.removeLast().usedBytes + 2 * MemoryLayout<PagedBytes>.stride
            }
            if !isEmpty, stopsEarly { break }
        }
        deletionCount = 0
    }
}

extension CuckooFilter: MembershipFilter {
    static let kind = ValueKind(module: "MBbloomCF")
    static let format = ValueFormat(module: "MBbloomCF", encoding: 4, reading: 4...4, allowsCopy: true)
    static let loadingCommand = "CF.LOADCHUNK"

    static func hash(of item: Bytes) -> Hash {
        let hash = item.murmur64(seed: 0)
        return Hash(fingerprint: UInt8(hash % 255 + 1), first: hash)
    }

    var layerCount: Int { layers.count }

    subscript(layer index: Int) -> PagedBytes {
        get { layers[index] }
        _modify { yield &layers[index] }
    }

    func contains(_ hash: Hash) -> Bool {
        layers.indices.contains { slot(with: hash.fingerprint, for: hash, in: $0) != nil }
    }

    func prefetch(_ hash: Hash) {
        let last = layers.count - 1
        layers[last].prefetch(slots(of: hash.first, in: last).lowerBound)
        layers[last].prefetch(slots(of: hash.second, in: last).lowerBound)
    }

    func checkInvariants() {
        precondition(layers.map { Double($0.count) } == sizes(ofLayers: layers.count), "a layer has a wrong size")
    }

    // MARK: Storing

    /// The bytes of each layer; nil if no filter has these figures.
    private func sizes(ofLayers count: Int) -> [Double]? {
        guard Self.layerCounts.contains(count), bucketCount > 0, bucketCount.nonzeroBitCount == 1,
            Self.bucketSizes.contains(bucketSize), Self.iterationLimits.contains(iterationLimit),
            Self.expansions.contains(expansion), expansion.nonzeroBitCount == 1 || expansion == 0 && count == 1,
            Limit.itemCounts.contains(itemCount), Limit.itemCounts.contains(deletionCount)
        else { return nil }
        let sizes = sequence(first: Double(bucketCount) * Double(bucketSize)) { $0 * Double(expansion) }
        return Array(sizes.prefix(count))
    }

    var header: [UInt8] {
        var header: [UInt8] = []
        for number in [itemCount, bucketCount, deletionCount, layers.count] { header.append(number, byteCount: 8) }
        for number in [bucketSize, iterationLimit, expansion] { header.append(number, byteCount: 2) }
        return header
    }

    init(header: Bytes, _ check: SizeCheck) throws(CommandError) {
        guard header.count == 38 else { throw .text("Invalid header") }
        let long = (0..<4).map { Int(truncatingIfNeeded: header.word64(at: 8 * $0)) }
        let short = (0..<3).map { Int(header.word16(at: 32 + 2 * $0)) }
        bucketCount = long[1]
        bucketSize = short[0]
        iterationLimit = short[1]
        expansion = short[2]
        itemCount = long[0]
        deletionCount = long[2]
        guard let sizes = sizes(ofLayers: long[3]) else { throw .text("Invalid header") }
        _ = try check(sizes.reduce(0, +))
        for size in sizes { append(PagedBytes(count: Int(size))) }
    }

    func write(to encoder: inout RDBEncoder) {
        encoder.write(moduleNumbers: layers.count, bucketCount, itemCount, deletionCount, bucketSize, iterationLimit)
        encoder.write(moduleNumbers: expansion)
        for layer in layers {
            encoder.write(moduleNumbers: layer.count / bucketSize)
            layer.write(to: &encoder)
        }
    }

    init(from decoder: inout RDBDecoder) throws(RDBError) {
        var numbers: [Int] = []
        for _ in 0..<7 { numbers.append(try decoder.readModuleNumber(in: Limit.itemCounts)) }
        bucketCount = numbers[1]
        bucketSize = numbers[4]
        iterationLimit = numbers[5]
        expansion = numbers[6]
        itemCount = numbers[2]
        deletionCount = numbers[3]
        guard let sizes = sizes(ofLayers: numbers[0]) else { throw .brokenCollection(offset: decoder.offset) }
        for size in sizes {
            guard Double(try decoder.readModuleNumber()) * Double(bucketSize) == size else {
                throw .brokenCollection(offset: decoder.offset)
            }
            append(try PagedBytes(count: size, from: &decoder))
        }
    }
}
