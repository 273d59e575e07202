// Tests the decompression of long strings in pieces.

import Testing

@testable import ApusProtocol

@Suite struct `LZF in pieces` {
    private func pieces(of block: [UInt8], byteCount: Int) -> [[UInt8]]? {
        var pieces: [[UInt8]] = []
        let end: Void? = block.withBytes {
            try? decompressLZF($0, byteCount: byteCount) { piece, _ in pieces.append(piece.array) }
        }
        return end.map { pieces }
    }

    /// Returns literals and references of all lengths and distances, and the number of bytes that they stand for.
    private func block(ofAtLeast least: Int, _ random: inout SeededRandom) -> (block: [UInt8], byteCount: Int) {
        var (block, byteCount) = ([UInt8](), 0)
        while byteCount < least {
            block += [1, .random(in: 0...255, using: &random), .random(in: 0...255, using: &random)]
            let (length, distance) = (
                Int.random(in: 1...262, using: &random), Int.random(in: 0..<min(byteCount + 2, 8192), using: &random)
            )
            block.append(UInt8(min(length, 7) << 5 | distance >> 8))
            if length >= 7 { block.append(UInt8(length - 7)) }
            block.append(UInt8(distance & 255))
            byteCount += length + 4
        }
        return (block, byteCount)
    }

    @Test func `follows references into the piece before`() throws {
        var random = SeededRandom(state: 1)
        let (block, byteCount) = block(ofAtLeast: 2_200_000, &random)
        let found = try #require(pieces(of: block, byteCount: byteCount))
        let isSame = try found.reduce([], +) == block.withBytes { try decompressLZF($0, byteCount: byteCount) }

        #expect(found.count == 3 && isSame)
    }

    @Test func `treats a damaged block like the whole decompression`() {
        var random = SeededRandom(state: 2)
        for _ in 0..<2000 {
            var (block, byteCount) = block(ofAtLeast: 300, &random)
            block[.random(in: block.indices, using: &random)] = .random(in: 0...255, using: &random)
            block.removeLast(.random(in: 0...1, using: &random))

            #expect(
                pieces(of: block, byteCount: byteCount)?.reduce([], +)
                    == block.withBytes { try? decompressLZF($0, byteCount: byteCount) }
            )
        }
    }
}
