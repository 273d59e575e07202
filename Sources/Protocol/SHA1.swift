// SHA-1, whose digests identify Lua scripts. It is not used for security.
//
// Source: FIPS 180-4, section 6.1.

public enum SHA1 {
    private static let blockByteCount = 64

    /// Returns 40 hexadecimal digits in lower case.
    public static func hexDigest(of message: Bytes) -> String {
        var state: [UInt32] = [0x6745_2301, 0xEFCD_AB89, 0x98BA_DCFE, 0x1032_5476, 0xC3D2_E1F0]
        let restStart = message.count - message.count % blockByteCount
        add(message[0..<restStart], to: &state)

        var padded = message[restStart..<message.count].array + [0x80]
        while (padded.count + 8) % blockByteCount != 0 { padded.append(0) }
        padded += (0..<8).reversed().map { UInt8(truncatingIfNeeded: (message.count * 8) >> ($0 * 8)) }
        padded.withBytes { add($0, to: &state) }
        return state.map { String(1 << 32 | UInt64($0), radix: 16).dropFirst() }.joined()
    }

    private static func add(_ blocks: Bytes, to state: inout [UInt32]) {
        var words = InlineArray<80, UInt32>(repeating: 0)
        for start in stride(from: 0, to: blocks.count, by: blockByteCount) {
            var (a, b, c, d, e) = (state[0], state[1], state[2], state[3], state[4])
            // Each quarter has its own loop, so that its function is not chosen again in each round.
            @inline(__always) func quarter(from first: Int, _ mix: (UInt32, UInt32, UInt32) -> UInt32) {
                for round in first..<first + 20 {
                    words[round] =
                        round < 16
                        ? blocks.word32(at: start + 4 * round).byteSwapped
                        : rotated(words[round - 3] ^ words[round - 8] ^ words[round - 14] ^ words[round - 16], by: 1)
                    let sum = e &+ words[round] &+ mix(b, c, d) &+ rotated(a, by: 5)
                    (a, b, c, d, e) = (sum, a, rotated(b, by: 30), c, d)
                }
            }
            quarter(from: 0) { b, c, d in (d ^ b & (c ^ d)) &+ 0x5A82_7999 }
            quarter(from: 20) { b, c, d in (b ^ c ^ d) &+ 0x6ED9_EBA1 }
            quarter(from: 40) { b, c, d in (b & c | (b | c) & d) &+ 0x8F1B_BCDC }
            quarter(from: 60) { b, c, d in (b ^ c ^ d) &+ 0xCA62_C1D6 }
            for (index, word) in [a, b, c, d, e].enumerated() { state[index] &+= word }
        }
    }

    private static func rotated(_ word: UInt32, by count: UInt32) -> UInt32 { word << count | word >> (32 - count) }
}
