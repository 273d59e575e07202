// Compares the kernels of each instruction set with plain loops, on random lengths and alignments.

import ApusKernels
import ApusProtocol
import Testing

/// SplitMix64.
private struct Generator: RandomNumberGenerator {
    var state: UInt64

    mutating func next() -> UInt64 {
        state &+= 0x9E37_79B9_7F4A_7C15
        let mixed = (state ^ state >> 30) &* 0xBF58_476D_1CE4_E5B9
        let result = (mixed ^ mixed >> 27) &* 0x94D0_49BB_1331_11EB
        return result ^ result >> 31
    }

    mutating func bytes(_ count: Int, in range: ClosedRange<UInt8> = 0...255) -> [UInt8] {
        (0..<count).map { _ in .random(in: range, using: &self) }
    }

    /// Lends `bytes` at a random alignment, between bytes that would change a result.
    mutating func lend<Result>(_ bytes: [UInt8], _ body: (Bytes) -> Result) -> Result {
        let offset = Int.random(in: 0..<64, using: &self)
        return (self.bytes(offset) + bytes + self.bytes(64)).withBytes { body($0[offset..<offset + bytes.count]) }
    }
}

@Suite struct `The kernels` {
    private var random = Generator(state: 1)
    private let counts = Array(0...300) + [511, 512, 513, 1024, 1535, 5000]

    @Test func `end with the portable ones`() { #expect(Kernels.available.last?.name == "portable") }

    @Test(arguments: Kernels.available.indices) mutating func `multiply and compare vectors`(set: Int) {
        let kernels = Kernels.available[set]
        for count in counts {
            let (one, other) = (random.bytes(count).map { $0 == 128 ? 127 : $0 }, random.bytes(count, in: 129...255))
            let product = zip(one, other).reduce(0) {
                $0 + Int32(Int8(bitPattern: $1.0)) * Int32(Int8(bitPattern: $1.1))
            }
            let differing = zip(one, other).prefix(count / 8 * 8).reduce(0) { $0 + ($1.0 ^ $1.1).nonzeroBitCount }
            #expect(random.lend(one) { one in other.withBytes { kernels.dotProduct(ofInt8: one, $0) } } == product)
            #expect(random.lend(one) { one in other.withBytes { kernels.differingBitCount(one, $0) } } == differing)
            let wide = stride(from: 0, to: count - 1, by: 2).reduce(Int32(0)) { sum, start in
                let pair = [one, other].map { Int32(Int16(bitPattern: UInt16($0[start]) | UInt16($0[start + 1]) << 8)) }
                return sum &+ pair[0] * pair[1]
            }
            #expect(random.lend(one) { one in other.withBytes { kernels.dotProduct(ofInt16: one, $0) } } == wide)
        }
    }

    @Test(arguments: Kernels.available.indices) mutating func `round the products of floats alike`(set: Int) {
        for count in counts {
            let floats = (0..<count).map { _ in Float.random(in: -1...1, using: &random) }
            let bytes = floats.flatMap { float in
                (0..<4).map { UInt8(truncatingIfNeeded: float.bitPattern >> (8 * $0)) }
            }
            let product = random.lend(bytes) { Kernels.available[set].dotProduct(ofFloats: $0, $0) }
            #expect(product == bytes.withBytes { Kernels.available.last?.dotProduct(ofFloats: $0, $0) })
            #expect(abs(Double(product) - floats.reduce(0) { $0 + Double($1 * $1) }) <= Double(product) * 1e-5)
        }
    }

    @Test(arguments: Kernels.available.indices) mutating func `count ones`(set: Int) {
        for bytes in counts.flatMap({ [random.bytes($0), [UInt8](repeating: 255, count: $0)] }) {
            let expected = bytes.reduce(0) { $0 + $1.nonzeroBitCount }
            #expect(random.lend(bytes, Kernels.available[set].onesCount) == expected)
        }
    }

    @Test(arguments: Kernels.available.indices, [0, 255] as [UInt8])
    mutating func `find the first other byte`(set: Int, skipped: UInt8) {
        for count in counts {
            for position in [count, .random(in: 0...count, using: &random)] {
                var bytes = [UInt8](repeating: skipped, count: count)
                if position < count { bytes[position] ^= 1 << (position % 8) }
                #expect(
                    random.lend(bytes) { Kernels.available[set].firstOffset(in: $0, otherThan: skipped) } == position
                )
            }
        }
    }

    @Test(arguments: Kernels.available.indices, Kernels.Operation.allCases)
    mutating func `combine bytes, and leave the rest`(set: Int, operation: Kernels.Operation) {
        for count in counts {
            var target = random.bytes(count + 40)
            let (source, rest) = (random.bytes(count), target[count...])
            let expected = zip(target, source).map { target, source -> UInt8 in
                switch operation {
                case .and: target & source
                case .or: target | source
                case .xor: target ^ source
                case .andNot: target & ~source
                case .not: ~source
                }
            }
            random.lend(source) { Kernels.available[set].combine(&target, operation, $0) }
            #expect(target == expected + rest)
        }
    }

    @Test(arguments: Kernels.available.indices, [0...0, 0...63, 3...9, 63...63] as [ClosedRange<UInt8>])
    mutating func `pack, merge and count registers`(set: Int, values: ClosedRange<UInt8>) {
        let (kernels, registers) = (Kernels.available[set], random.bytes(Kernels.registerCount, in: values))
        var dense = [UInt8](repeating: 0, count: registers.count * 6 / 8)
        for bit in 0..<registers.count * 6 { dense[bit / 8] |= (registers[bit / 6] >> (bit % 6) & 1) << (bit % 8) }
        #expect(random.lend([7, 8, 9]) { kernels.packed(registers, after: $0) } == [7, 8, 9] + dense)

        let others = random.bytes(registers.count, in: 0...20)
        var merged = others
        random.lend(dense) { kernels.merge($0, into: &merged) }
        #expect(merged == zip(registers, others).map(max))

        #expect(
            kernels.histogram(of: registers) == registers.reduce(into: (0..<64).map { _ in 0 }) { $0[Int($1)] += 1 }
        )
    }

    @Test(arguments: Kernels.available.indices, [1, 3, 4, 5, 8])
    mutating func `unite dense registers`(set: Int, count: Int) {
        let kernels = Kernels.available[set]
        let sources = (0..<count).map { _ in random.bytes(Kernels.registerCount, in: 0...63) }
        let greatest = sources.reduce(sources[0]) { zip($0, $1).map(max) }
        func dense(_ registers: [UInt8]) -> [UInt8] { [].withBytes { kernels.packed(registers, after: $0) } }

        let union = random.lend([7] + sources.flatMap(dense)) { all in
            let size = (all.count - 1) / count
            let parts = stride(from: 1, to: all.count, by: size).map { all[$0..<$0 + size] }
            return kernels.union(of: parts, after: all[0..<1])
        }

        #expect(union == [7] + dense(greatest))
    }

    /// The portable kernel is the function of libxxhash.
    @Test(arguments: Kernels.available.indices) mutating func `hash alike`(set: Int) {
        for bytes in counts.map({ random.bytes($0) }) {
            let expected = bytes.withBytes { Kernels.available.last?.xxh3(of: $0) }
            #expect(random.lend(bytes, Kernels.available[set].xxh3) == expected)
        }
    }
}
