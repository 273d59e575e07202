// The bytes that `%` and one more character stand for in a Lua pattern.
//
// Source: Lua 5.1 Reference Manual, section 5.4.1, with the C locale.

struct ByteClass {
    /// Bit n stands for the byte `base + n`.
    private let bits: UInt128
    private let base: UInt8
    private let isComplement: Bool

    /// - Parameter letter: the name of a class, in upper case for its complement. Any other byte stands for itself.
    @inline(always)
    init(_ letter: UInt8) {
        if let members = Self.members(ofClass: letter | 0x20) {
            bits = members
            base = 0
            isComplement = letter.isUppercase
        } else {
            bits = 1
            base = letter
            isComplement = false
        }
    }

    @inline(always)
    func contains(_ byte: UInt8) -> Bool {
        let bit = byte &- base
        let word = UInt64(truncatingIfNeeded: bit < 64 ? bits : bits >> 64)
        return (bit < 128 && word &>> UInt64(bit) & 1 != 0) != isComplement
    }

    @inline(always)
    private static func members(ofClass letter: UInt8) -> UInt128? {
        let (digits, lowercase, uppercase) = (bits("0", "9"), bits("a", "z"), bits("A", "Z"))
        return switch letter {
        case "a": lowercase | uppercase
        case "c": bits("\0", "\u{1f}") | bits("\u{7f}", "\u{7f}")
        case "d": digits
        case "l": lowercase
        case "p": bits("!", "~") & ~(digits | lowercase | uppercase)
        case "s": bits("\t", "\r") | bits(" ", " ")
        case "u": uppercase
        case "w": digits | lowercase | uppercase
        case "x": digits | bits("a", "f") | bits("A", "F")
        case "z": 1
        default: nil
        }
    }

    @inline(always)
    private static func bits(_ first: Unicode.Scalar, _ last: Unicode.Scalar) -> UInt128 {
        (UInt128.max &<< UInt128(first.value)) & (UInt128.max &>> UInt128(127 - last.value))
    }
}
