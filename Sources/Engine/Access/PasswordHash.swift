// The SHA-256 hash of a password. Users store only these hashes.

/// - Source: FIPS 180-4. `test_users.py` compares the results with those of Python.
struct PasswordHash: Equatable {
    /// 64 lowercase hexadecimal digits.
    let digits: [UInt8]

    private static let alphabet = Array("0123456789abcdef".utf8)

    init?(digits: [UInt8]) {
        guard digits.count == 64, digits.allSatisfy({ Self.alphabet.contains($0) }) else { return nil }
        self.digits = digits
    }

    init(of password: [UInt8]) {
        var message = password + [0x80]
        while message.count % 64 != 56 { message.append(0) }
        for shift in stride(from: 56, through: 0, by: -8) {
            message.append(UInt8(truncatingIfNeeded: (password.count * 8) >> shift))
        }
        var state = Self.initialState
        for offset in stride(from: 0, to: message.count, by: 64) {
            Self.compress(Self.schedule(message, at: offset), into: &state)
        }
        digits = state.flatMap { word in
            stride(from: 28, through: 0, by: -4).map { Self.alphabet[Int(word >> $0) & 15] }
        }
    }

    /// Compares in constant time, so that the duration does not reveal the position of a difference.
    static func == (one: Self, other: Self) -> Bool {
        var difference: UInt8 = 0
        for (left, right) in zip(one.digits, other.digits) { difference |= left ^ right }
        return difference == 0
    }

    private static func schedule(_ message: [UInt8], at offset: Int) -> [UInt32] {
        var words = [UInt32](repeating: 0, count: 64)
        for index in 0..<64 { words[index / 4] = words[index / 4] << 8 | UInt32(message[offset + index]) }
        for index in 16..<64 {
            let (early, late) = (words[index - 15], words[index - 2])
            let first: UInt32 = early.rotated(7) ^ early.rotated(18) ^ (early >> 3)
            let second: UInt32 = late.rotated(17) ^ late.rotated(19) ^ (late >> 10)
            words[index] = words[index - 16] &+ first &+ words[index - 7] &+ second
        }
        return words
    }

    /// Mixes one block into `state`. The variables have the names that they have in the standard.
    private static func compress(_ schedule: [UInt32], into state: inout [UInt32]) {
        var (a, b, c, d) = (state[0], state[1], state[2], state[3])
        var (e, f, g, h) = (state[4], state[5], state[6], state[7])
        for (word, constant) in zip(schedule, roundConstants) {
            let choice: UInt32 = (e & f) ^ (~e & g)
            let majority: UInt32 = (a & b) ^ (a & c) ^ (b & c)
            let sigma0: UInt32 = a.rotated(2) ^ a.rotated(13) ^ a.rotated(22)
            let sigma1: UInt32 = e.rotated(6) ^ e.rotated(11) ^ e.rotated(25)
            let sum: UInt32 = h &+ sigma1 &+ choice &+ constant &+ word
            (h, g, f, e) = (g, f, e, d &+ sum)
            (d, c, b, a) = (c, b, a, sum &+ sigma0 &+ majority)
        }
        for (index, word) in [a, b, c, d, e, f, g, h].enumerated() { state[index] &+= word }
    }

    private static let initialState: [UInt32] = [
        0x6a09_e667, 0xbb67_ae85, 0x3c6e_f372, 0xa54f_f53a, 0x510e_527f, 0x9b05_688c, 0x1f83_d9ab, 0x5be0_cd19,
    ]

    private static let roundConstants: [UInt32] = [
        0x428a_2f98, 0x7137_4491, 0xb5c0_fbcf, 0xe9b5_dba5, 0x3956_c25b, 0x59f1_11f1, 0x923f_82a4, 0xab1c_5ed5,
        0xd807_aa98, 0x1283_5b01, 0x2431_85be, 0x550c_7dc3, 0x72be_5d74, 0x80de_b1fe, 0x9bdc_06a7, 0xc19b_f174,
        0xe49b_69c1, 0xefbe_4786, 0x0fc1_9dc6, 0x240c_a1cc, 0x2de9_2c6f, 0x4a74_84aa, 0x5cb0_a9dc, 0x76f9_88da,
        0x983e_5152, 0xa831_c66d, 0xb003_27c8, 0xbf59_7fc7, 0xc6e0_0bf3, 0xd5a7_9147, 0x06ca_6351, 0x1429_2967,
        0x27b7_0a85, 0x2e1b_2138, 0x4d2c_6dfc, 0x5338_0d13, 0x650a_7354, 0x766a_0abb, 0x81c2_c92e, 0x9272_2c85,
        0xa2bf_e8a1, 0xa81a_664b, 0xc24b_8b70, 0xc76c_51a3, 0xd192_e819, 0xd699_0624, 0xf40e_3585, 0x106a_a070,
        0x19a4_c116, 0x1e37_6c08, 0x2748_774c, 0x34b0_bcb5, 0x391c_0cb3, 0x4ed8_aa4a, 0x5b9c_ca4f, 0x682e_6ff3,
        0x748f_82ee, 0x78a5_636f, 0x84c8_7814, 0x8cc7_0208, 0x90be_fffa, 0xa450_6ceb, 0xbef9_a3f7, 0xc671_78f2,
    ]
}

extension UInt32 {
    fileprivate func rotated(_ bitCount: UInt32) -> UInt32 { self >> bitCount | self << (32 - bitCount) }
}
