// Helpers for the tests of the gateway.

import ApusProtocol

/// SplitMix64, so that a seed repeats a run.
struct Random: RandomNumberGenerator {
    var state: UInt64

    mutating func next() -> UInt64 {
        state &+= 0x9E37_79B9_7F4A_7C15
        var value = (state ^ state >> 30) &* 0xBF58_476D_1CE4_E5B9
        value = (value ^ value >> 27) &* 0x94D0_49BB_1331_11EB
        return value ^ value >> 31
    }

    /// Returns `bytes` with a few of them replaced, inserted or removed.
    mutating func damage(_ bytes: [UInt8]) -> [UInt8] {
        let pieces = ["9223372036854775807", "-", "*", "$", "%", "|", "\r\n", " ", "\0", "\u{7F}"].map {
            Array($0.utf8)
        }
        var bytes = bytes
        for _ in 0..<Int.random(in: 1...3, using: &self) {
            let start = Int.random(in: 0...bytes.count, using: &self)
            let end = min(bytes.count, start + Int.random(in: 0...2, using: &self))
            bytes.replaceSubrange(
                start..<end,
                with: Bool.random(using: &self) ? [] : pieces.randomElement(using: &self) ?? []
            )
        }
        return bytes
    }
}

extension String {
    var bytes: [UInt8] { Array(utf8) }
    /// RESP that was written with spaces in the place of line breaks.
    var resp: [UInt8] { split(separator: " ").flatMap { Array($0.utf8) + [13, 10] } }
}

extension ReplyBuffer {
    var shown: String { unsent.text.split(separator: "\r\n" as Character).joined(separator: " ") }
}
