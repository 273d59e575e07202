// Tests the checksum and the compression of RDB and DUMP.

import Testing

@testable import ApusProtocol

@Suite struct CRC64s {
    @Test(arguments: [("123456789", 0xE9C6_D914_C4B8_D9CA), ("", 0), ("\0", 0), ("a", 0x5FB3_5402_5B27_7B14)])
    func `are the same as in Redis`(text: String, expected: UInt64) {
        #expect(Array(text.utf8).withBytes { CRC64.checksum(of: $0) } == expected)
    }

    @Test func `are the same for long inputs, which are folded, as byte by byte`() {
        let bytes = (0..<700).map { UInt8(truncatingIfNeeded: $0 &* $0 &* 37 >> 3) }
        var single = CRC64()
        for count in 1...bytes.count {
            bytes.withBytes { all in
                single.update(with: all[count - 1..<count])
                var whole = CRC64()
                whole.update(with: all[0..<count % 7])
                whole.update(with: all[count % 7..<count])
                #expect(whole.value == single.value)
            }
        }
    }

    @Test func `do not depend on how the bytes are divided`() {
        let bytes = (0..<100).map { UInt8(truncatingIfNeeded: $0 &* 37) }
        let whole = bytes.withBytes { CRC64.checksum(of: $0) }
        for cut in 0...100 {
            var crc = CRC64()
            bytes.withBytes { all in
                crc.update(with: all[0..<cut])
                crc.update(with: all[cut..<100])
            }
            #expect(crc.value == whole)
        }
    }
}

@Suite struct LZF {
    /// Blocks from Redis 7.0.15.
    @Test(
        arguments: [
            ([0x01, 0x61, 0x61, 0xE0, 0x33, 0x00, 0x01, 0x61, 0x61], String(repeating: "a", count: 64)),
            (
                [0x0A] + Array("abcdefghija".utf8) + [0xE0, 0x30, 0x09, 0x01, 0x69, 0x6A],
                String(repeating: "abcdefghij", count: 7)
            ),
        ] as [([UInt8], String)]
    )
    func `blocks of Redis are read`(block: [UInt8], expected: String) throws {
        let bytes = try block.withBytes { (bytes) throws(LZFError) in
            try decompressLZF(bytes, byteCount: expected.utf8.count)
        }
        #expect(bytes == Array(expected.utf8))
    }

    @Test(arguments: 0..<60)
    func `restores the original bytes, whether they are random or repetitive`(seed: UInt64) throws {
        var state = seed &* 0x9E37_79B9_7F4A_7C15 | 1
        func random(_ limit: Int) -> Int {
            state ^= state << 13
            state ^= state >> 7
            state ^= state << 17
            return Int(state % UInt64(limit))
        }
        let alphabet = 1 + random(seed % 2 == 0 ? 3 : 256)
        var bytes = (0..<random(20_000)).map { _ in UInt8(random(alphabet)) }
        if seed % 3 == 0 { bytes += bytes + bytes }

        guard let block = bytes.withBytes({ compressLZF($0, limit: max(1, bytes.count - 4)) }) else {
            #expect(alphabet > 3 || bytes.count < 40, "repetitive bytes were not compressed")
            return
        }

        #expect(block.count <= bytes.count - 4)
        let back = try block.withBytes { (block) throws(LZFError) in try decompressLZF(block, byteCount: bytes.count) }
        #expect(back == bytes)
    }

    @Test(arguments: [8191, 8192, 8193, 65_535, 65_536, 65_537])
    func `restores repetitions at the limits of a reference and of the table's offsets`(period: Int) throws {
        let part = Array("a text that repeats".utf8)
        let bytes = (0..<4).flatMap { part + [UInt8](repeating: $0, count: period - part.count) }
        let block = try #require(bytes.withBytes { compressLZF($0, limit: bytes.count) })
        let back = try block.withBytes { (block) throws(LZFError) in try decompressLZF(block, byteCount: bytes.count) }
        #expect(back == bytes)
    }

    @Test(arguments: [511, 512, 1024, 1025, 8192, 8193, 9216, 9217, 9221])
    func `lends its results at the sizes at which the table or the buffer changes`(byteCount: Int) throws {
        let bytes = Array((0...).lazy.flatMap { "member:\($0 * 7)".utf8 }.prefix(byteCount))
        let block = try #require(bytes.withBytes { compressLZF($0, limit: byteCount) })
        let back = try block.withBytes { (block) throws(LZFError) in
            try withDecompressedLZF(block, byteCount: byteCount) { $0.array }
        }

        #expect(back == bytes)
        #expect(bytes.withBytes { compressLZF($0, limit: block.count) } == block)
        #expect(bytes.withBytes { compressLZF($0, limit: block.count - 1) } == nil)
    }

    @Test func `returns nothing if the result would exceed the limit`() {
        let noise = (0..<200).map { UInt8(truncatingIfNeeded: $0 &* $0 &* 31 &+ $0) }
        #expect(noise.withBytes { compressLZF($0, limit: 100) } == nil)
        #expect([UInt8](repeating: 1, count: 64).withBytes { compressLZF($0, limit: 4) } == nil)
        #expect([UInt8](repeating: 1, count: 64).withBytes { compressLZF($0, limit: 5) } != nil)
    }

    @Test(
        arguments: [
            ([0x01, 0x61], 2, .truncated(offset: 0)),
            ([0x00, 0x61, 0xE0], 20, .truncated(offset: 2)),
            ([0x00, 0x61, 0x20], 20, .truncated(offset: 2)),
            ([0x00, 0x61, 0x20, 0x01], 20, .referenceBeforeStart(offset: 2)),
            ([0x00, 0x61, 0x20, 0x00], 3, .wrongByteCount(expected: 3)),
            ([0x00, 0x61, 0x20, 0x00], 5, .wrongByteCount(expected: 5)),
            ([0x00, 0x61], 0, .wrongByteCount(expected: 0)),
            ([], 1, .wrongByteCount(expected: 1)),
        ] as [([UInt8], Int, LZFError)]
    )
    func `reports the error in an invalid block`(block: [UInt8], byteCount: Int, expected: LZFError) {
        #expect(throws: expected) {
            try block.withBytes { (block) throws(LZFError) in try decompressLZF(block, byteCount: byteCount) }
        }
    }

    @Test(arguments: 0..<20)
    func `expands a long block as the format says, also if it is damaged`(seed: UInt64) {
        var state = seed &* 0x9E37_79B9_7F4A_7C15 | 1
        func random(_ limit: Int) -> Int {
            state = state &* 6_364_136_223_846_793_005 &+ 1_442_695_040_888_963_407
            return Int(state >> 33) % limit
        }
        for _ in 0..<20 {
            var (block, expected, firstFault) = ([UInt8](), [UInt8](), Int?.none)
            for _ in 0..<random(100) {
                guard !expected.isEmpty, random(2) == 0 else {
                    let literals = (0...random(32)).map { _ in UInt8(random(256)) }
                    block += [UInt8(literals.count - 1)] + literals
                    expected += literals
                    continue
                }
                let (length, isFaulty) = (3 + random([16, 262][random(2)]), random(100) == 0)
                let distance = isFaulty ? expected.count + 1 : 1 + random(min(expected.count, [20, 8192][random(2)]))
                guard distance <= 8192 else { continue }
                if isFaulty { firstFault = firstFault ?? block.count }
                block.append(UInt8(min(length - 2, 7) << 5 | (distance - 1) >> 8))
                if length >= 9 { block.append(UInt8(length - 9)) }
                block.append(UInt8((distance - 1) & 0xFF))
                for _ in 0..<length { expected.append(isFaulty ? 0 : expected[expected.count - distance]) }
            }
            func expand(to byteCount: Int) -> Result<[UInt8], LZFError> {
                block.withBytes { block in
                    Result { () throws(LZFError) in try decompressLZF(block, byteCount: byteCount) }
                }
            }

            if let firstFault {
                #expect(expand(to: expected.count) == .failure(.referenceBeforeStart(offset: firstFault)))
            } else if !expected.isEmpty {
                let fewer = random(expected.count)
                #expect(expand(to: expected.count) == .success(expected))
                #expect(expand(to: fewer) == .failure(.wrongByteCount(expected: fewer)))
            }
        }
    }

    @Test(arguments: 0..<20)
    func `accepts or refuses random bytes, and never writes beyond the promised size`(seed: UInt64) {
        var state = seed &+ 99
        for _ in 0..<500 {
            state = state &* 6_364_136_223_846_793_005 &+ 1_442_695_040_888_963_407
            let block = (0..<Int(state >> 58)).map { UInt8(truncatingIfNeeded: state >> UInt64($0 % 56) &+ UInt64($0)) }
            let byteCount = Int(state >> 40 & 0xFF)
            do throws(LZFError) {
                let bytes = try block.withBytes { (block) throws(LZFError) in
                    try decompressLZF(block, byteCount: byteCount)
                }
                #expect(bytes.count == byteCount)
            } catch {
                // Refusing the block with an `LZFError` is also correct.
            }
        }
    }
}
