// A Bloom filter that grows by layers. Its bits are those of Redis.
//
//     in RDB files   items, layers, options, expansion; for each layer: capacity, error, hashes, bits for each item, bits,
//                    exponent, the bytes, items
//     header         items (8 bytes), layers, options, expansion (4 each); for each layer: bytes, bits, items, error,
//                    bits for each item (8 each), hashes (4), capacity (8), exponent (1)

internal import ApusCommands
internal import ApusKeyspace
internal import ApusPersistence
internal import ApusProtocol
internal import Glibc

struct BloomFilter {
    struct Shape {
        var capacity: Int
        var errorRate: Double
        var hashCount: Int
        var bitsPerItem: Double
        var bitCount: Int
        /// If it is not 0, as in old filters, the layer uses two to this power as its number of bits.
        var exponent = 0

        fileprivate var usedBitCount: Int { exponent == 0 ? bitCount : 1 << exponent }

        fileprivate func isValid(byteCount: Int) -> Bool {
            (0...62).contains(exponent) && (1...Limit.byteCount).contains(byteCount) && bitCount >= 0
                && (1...8 * byteCount).contains(usedBitCount) && (1...2048).contains(hashCount)
                && Limit.itemCounts.contains(capacity) && errorRate > 0 && errorRate < 1
        }
    }

    fileprivate struct Layer {
        let shape: Shape
        let modulus: Modulus
        var pages: PagedBytes
        var itemCount: Int

        init(_ shape: Shape, _ pages: PagedBytes, itemCount: Int = 0) {
            self.shape = shape
            modulus = Modulus(shape.usedBitCount)
            self.pages = pages
            self.itemCount = itemCount
        }
    }

    /// Bit i of an item is `start + i × step`.
    struct Hash {
        fileprivate let item: Bytes
        fileprivate let start: UInt64
        fileprivate let step: UInt64
    }

    private enum Option {
        static let hasExactSize = 1
        static let hasLongHashes = 4
        static let isFixed = 8
    }

    static let expansions = 1...32_768
    private static let layerCounts = 1...4096

    private var layers: [Layer] = []
    private(set) var itemCount = 0
    private var options: Int
    private var growth: Int
    private(set) var usedBytes = 0

    /// - Parameter expansion: nil if the filter does not grow.
    init(capacity: Int, errorRate: Double, expansion: Int?, _ check: SizeCheck) throws(CommandError) {
        options = Option.hasExactSize | Option.hasLongHashes | (expansion == nil ? Option.isFixed : 0)
        growth = expansion ?? 2
        // The error rates of the layers are halves of each other, so their sum stays below the wanted one.
        try addLayer(capacity: Double(capacity), errorRate: expansion == nil ? errorRate : errorRate / 2, check)
    }

    var expansion: Int? { options & Option.isFixed == 0 ? growth : nil }
    var capacity: Int { layers.reduce(0) { min($0 + $1.shape.capacity, Limit.itemCounts.upperBound) } }

    /// A line for the filter, and one for each layer, in the words of Redis.
    var outline: [String] {
        layers.reduce(into: ["size:\(itemCount)"]) { lines, layer in
            let shape = layer.shape
            lines.append(
                "bytes:\(layer.pages.count) bits:\(shape.usedBitCount) hashes:\(shape.hashCount) "
                    + "hashwidth:\(options & Option.hasLongHashes == 0 ? 32 : 64) capacity:\(shape.capacity) "
                    + "size:\(layer.itemCount) ratio:\(shape.errorRate)"
            )
        }
    }

    /// Returns whether the item is new. If it throws, nothing has changed.
    @inline(__always)
    mutating func add(_ hash: Hash, _ check: SizeCheck) throws(CommandError) -> Bool {
        prefetch(hash)
        guard !contains(hash) else { return false }
        if layers[layers.count - 1].itemCount >= layers[layers.count - 1].shape.capacity { try grow(check) }
        var (position, step) = positions(hash)
        var all = layers.mutableSpan
        let last = all.count - 1
        for _ in 0..<all[last].shape.hashCount {
            let bit = all[last].modulus.remainder(of: position)
            all[last].pages[bit >> 3] |= 1 &<< UInt8(truncatingIfNeeded: bit & 7)
            position &+= step
        }
        all[last].itemCount.countOne()
        itemCount.countOne()
        return true
    }

    @inline(never)
    private mutating func grow(_ check: SizeCheck) throws(CommandError) {
        guard let expansion else { throw .text("ERR non scaling filter is full") }
        let last = layers[layers.count - 1].shape
        try addLayer(capacity: max(1, Double(last.capacity) * Double(expansion)), errorRate: last.errorRate / 2, check)
    }

    private mutating func addLayer(capacity: Double, errorRate: Double, _ check: SizeCheck) throws(CommandError) {
        guard errorRate.isNormal, layers.count < Self.layerCounts.upperBound, capacity < 0x1p61 else {
            throw .text("ERR The filter cannot have another layer")
        }
        // These are the square of ln 2, and ln 2, with the digits of Redis.
        let bitsPerItem = -log(errorRate) / 0.480453013918201
        let byteCount = try check(8 * (max(1, (capacity * bitsPerItem).rounded(.down)) / 64).rounded(.up))
        let shape = Shape(
            capacity: Int(capacity),
            errorRate: errorRate,
            hashCount: max(1, Int((0.693147180559945 * bitsPerItem).rounded(.up))),
            bitsPerItem: bitsPerItem,
            bitCount: 8 * byteCount
        )
        append(Layer(shape, PagedBytes(count: byteCount)))
    }

    private mutating func append(_ layer: Layer) {
        layers.append(layer)
        usedBytes += layer.pages.usedBytes + 2 * MemoryLayout<Layer>.stride
    }

    @inline(__always)
    private func positions(_ hash: Hash) -> (start: UInt64, step: UInt64) {
        guard options & Option.hasLongHashes == 0 else { return (hash.start, hash.step) }
        let start = hash.item.murmur32(seed: 0x9747_B28C)
        return (UInt64(start), UInt64(hash.item.murmur32(seed: start)))
    }
}

extension BloomFilter: MembershipFilter {
    static let kind = ValueKind(module: "MBbloom--")
    static let format = ValueFormat(module: "MBbloom--", encoding: 4, reading: 2...4, allowsCopy: true)
    static let loadingCommand = "BF.LOADCHUNK"

    /// It is valid as long as the item's bytes.
    @inline(__always)
    static func hash(of item: Bytes) -> Hash {
        let start = item.murmur64(seed: 0xC6A4_A793_5BD1_E995)
        return Hash(item: item, start: start, step: item.murmur64(seed: start))
    }

    var layerCount: Int { layers.count }

    subscript(layer index: Int) -> PagedBytes {
        get { layers[index].pages }
        _modify { yield &layers[index].pages }
    }

    @inline(__always)
    func contains(_ hash: Hash) -> Bool {
        let ((start, step), all) = (positions(hash), layers)
        nextLayer: for index in all.indices.reversed() {
            var position = start
            for _ in 0..<all[index].shape.hashCount {
                let bit = all[index].modulus.remainder(of: position)
                guard all[index].pages[bit >> 3] &>> UInt8(truncatingIfNeeded: bit & 7) & 1 == 1 else {
                    continue nextLayer
                }
                position &+= step
            }
            return true
        }
        return false
    }

    /// Only the newest layer is worth it, and only if the nearest caches cannot have it.
    func prefetch(_ hash: Hash) {
        let last = layers.count - 1
        guard layers[last].pages.count > 256 << 10 else { return }
        var (position, step) = positions(hash)
        for _ in 0..<min(layers[last].shape.hashCount, 12) {
            layers[last].pages.prefetch(layers[last].modulus.remainder(of: position) >> 3)
            position &+= step
        }
    }

    func checkInvariants() {
        precondition(layers.allSatisfy { $0.shape.isValid(byteCount: $0.pages.count) }, "a layer has a wrong size")
    }

    // MARK: Storing

    private static var headByteCount: Int { 20 }
    private static var layerByteCount: Int { 53 }

    var header: [UInt8] {
        var header: [UInt8] = []
        header.append(itemCount, byteCount: 8)
        for number in [layers.count, options, growth] { header.append(number, byteCount: 4) }
        for layer in layers {
            let shape = layer.shape
            let rates = [shape.errorRate, shape.bitsPerItem].map { Int(truncatingIfNeeded: $0.bitPattern) }
            for number in [layer.pages.count, shape.bitCount, layer.itemCount] + rates {
                header.append(number, byteCount: 8)
            }
            header.append(shape.hashCount, byteCount: 4)
            header.append(shape.capacity, byteCount: 8)
            header.append(shape.exponent, byteCount: 1)
        }
        return header
    }

    init(header: Bytes, _ check: SizeCheck) throws(CommandError) {
        let bad = CommandError.text("ERR received bad data")
        func number(at offset: Int) -> Int { Int(truncatingIfNeeded: header.word64(at: offset)) }
        guard header.count >= Self.headByteCount, case let count = Int(header.word32(at: 8)),
            Self.layerCounts.contains(count), header.count == Self.headByteCount + count * Self.layerByteCount
        else { throw bad }
        itemCount = number(at: 0)
        options = Int(header.word32(at: 12))
        growth = Int(header.word32(at: 16))
        let described = stride(from: Self.headByteCount, to: header.count, by: Self.layerByteCount).map { start in
            let shape = Shape(
                capacity: number(at: start + 44),
                errorRate: Double(bitPattern: header.word64(at: start + 24)),
                hashCount: Int(header.word32(at: start + 40)),
                bitsPerItem: Double(bitPattern: header.word64(at: start + 32)),
                bitCount: number(at: start + 8),
                exponent: Int(header[start + 52])
            )
            return (shape: shape, byteCount: number(at: start), itemCount: number(at: start + 16))
        }
        guard Limit.itemCounts.contains(itemCount),
            described.allSatisfy({
                $0.shape.isValid(byteCount: $0.byteCount) && Limit.itemCounts.contains($0.itemCount)
            })
        else { throw bad }
        _ = try check(described.reduce(0) { $0 + Double($1.byteCount) })
        for layer in described {
            append(Layer(layer.shape, PagedBytes(count: layer.byteCount), itemCount: layer.itemCount))
        }
    }

    func write(to encoder: inout RDBEncoder) {
        encoder.write(moduleNumbers: itemCount, layers.count, options, growth)
        for layer in layers {
            encoder.write(moduleNumbers: layer.shape.capacity)
            encoder.write(moduleDouble: layer.shape.errorRate)
            encoder.write(moduleNumbers: layer.shape.hashCount)
            encoder.write(moduleDouble: layer.shape.bitsPerItem)
            encoder.write(moduleNumbers: layer.shape.bitCount, layer.shape.exponent)
            layer.pages.write(to: &encoder)
            encoder.write(moduleNumbers: layer.itemCount)
        }
    }

    init(from decoder: inout RDBDecoder) throws(RDBError) {
        itemCount = try decoder.readModuleNumber(in: Limit.itemCounts)
        let count = try decoder.readModuleNumber(in: Self.layerCounts)
        options = try decoder.readModuleNumber(in: 0...Int(UInt32.max))
        growth = decoder.moduleEncoding < 4 ? 2 : try decoder.readModuleNumber(in: 0...Int(UInt32.max))
        for _ in 0..<count {
            let shape = Shape(
                capacity: try decoder.readModuleNumber(in: Limit.itemCounts),
                errorRate: try decoder.readModuleDouble(),
                hashCount: try decoder.readModuleNumber(in: 0...Int.max),
                bitsPerItem: try decoder.readModuleDouble(),
                bitCount: try decoder.readModuleNumber(in: 0...Int.max),
                exponent: try decoder.readModuleNumber(in: 0...62)
            )
            let string = try decoder.readLongModuleString()
            guard shape.isValid(byteCount: string.count) else { throw .brokenCollection(offset: decoder.offset) }
            append(Layer(shape, try PagedBytes(string), itemCount: try decoder.readModuleNumber(in: Limit.itemCounts)))
        }
    }
}
