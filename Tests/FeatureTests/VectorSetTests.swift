// Changes vector sets at random, and checks their graphs, their copies and their stored form.

import ApusCluster
import ApusKeyspace
import ApusPersistence
import ApusProtocol
import Testing

@testable import ApusVectorSets

@Suite struct `A vector set` {
    private func encoded(_ set: VectorSet) -> [UInt8] {
        var encoder = RDBEncoder()
        set.write(to: &encoder)
        return encoder.bytes
    }

    private func decoded(_ bytes: [UInt8]) throws -> VectorSet {
        try bytes.withBytes { bytes in
            var decoder = RDBDecoder(bytes, version: .redis88)
            return try VectorSet(from: &decoder)
        }
    }

    private func change(_ set: inout VectorSet, steps: Int, removing share: Double, seed: UInt64) {
        var random = SeededGenerator(seed: seed)
        for _ in 0..<steps {
            if set.count > 0, Double.random(in: 0..<1, using: &random) < share {
                set.remove(Int.random(in: 0..<set.count, using: &random))
                continue
            }
            let vector = (0..<set.space.dimension).map { _ in Float(Int.random(in: -3...3, using: &random)) }
            Array("\(Int.random(in: 0..<2000, using: &random))".utf8).withBytes { name in
                _ = set.add(name, vector, attributes: vector[0] > 0 ? name : nil, efConstruction: 12)
            }
        }
    }

    private func emptySet(_ quantization: Quantization) -> VectorSet {
        VectorSet(
            VectorIndex(VectorSpace(dimension: 6, quantization: quantization), linkCount: 4),
            linkCount: 4,
            projection: nil
        )
    }

    @Test(arguments: [Quantization.none, .int8, .binary])
    func `stays consistent while it grows and empties, and so do its copies`(quantization: Quantization) {
        var set = emptySet(quantization)
        var copies: [(VectorSet, [UInt8])] = []
        for (round, share) in [0, 0.1, 0.5, 0.9, 1, 1, 0.3].enumerated() {
            change(&set, steps: 900, removing: share, seed: UInt64(round))
            set.checkInvariants()
            copies.append((set, encoded(set)))
        }

        for (copy, bytes) in copies { #expect(encoded(copy) == bytes) }
    }

    @Test func `builds the same graph after it was saved and loaded`() throws {
        var set = emptySet(.int8)
        change(&set, steps: 2000, removing: 0.3, seed: 1)
        var loaded = try decoded(encoded(set))

        change(&set, steps: 2000, removing: 0.5, seed: 2)
        change(&loaded, steps: 2000, removing: 0.5, seed: 2)

        #expect(encoded(loaded) == encoded(set))
    }

    @Test func `is refused or consistent if its stored form is damaged`() {
        var (set, random) = (emptySet(.int8), SeededGenerator(seed: 1))
        change(&set, steps: 15, removing: 0, seed: 1)
        var refusedCount = 0
        for _ in 0..<5000 {
            var bytes = encoded(set)
            bytes[Int.random(in: bytes.indices, using: &random)] = .random(in: 0...20, using: &random)
            if let damaged = try? decoded(bytes) { damaged.checkInvariants() } else { refusedCount += 1 }
        }

        #expect((2500..<5000).contains(refusedCount))
    }
}
