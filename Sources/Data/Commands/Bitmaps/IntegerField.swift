// The integer types of BITFIELD, with their bounds and overflow modes.

internal import ApusProtocol

/// An integer type: `i1` … `i64` or `u1` … `u63`. All of its values fit into a signed 64-bit integer.
struct IntegerField {
    /// The treatment of a number outside the bounds.
    enum Overflow {
        /// Keeps only the lowest bits.
        case wraps
        /// Clamps to the nearest bound.
        case saturates
        case fails

        init?(named word: Bytes) {
            if word.isWord("WRAP") {
                self = .wraps
            } else if word.isWord("SAT") {
                self = .saturates
            } else if word.isWord("FAIL") {
                self = .fails
            } else {
                return nil
            }
        }
    }

    let isSigned: Bool
    let bitCount: Int

    /// - Parameter name: the lowercase name, such as `i16`.
    init?(named name: Bytes) {
        guard name.count > 1, let count = parseInteger(name[1..<name.count]) else { return nil }
        switch name[0] {
        case UInt8(ascii: "i") where (1...64).contains(count): isSigned = true
        case UInt8(ascii: "u") where (1...63).contains(count): isSigned = false
        default: return nil
        }
        bitCount = Int(count)
    }

    private var bounds: ClosedRange<Int64> {
        let spare = 64 - bitCount
        return isSigned ? (.min >> spare)...(.max >> spare) : 0...Int64(bitPattern: .max >> spare)
    }

    /// Returns the value of the lowest `bitCount` bits. Higher bits are ignored.
    func value(ofBits bits: UInt64) -> Int64 {
        let spare = 64 - bitCount
        return isSigned ? Int64(bitPattern: bits << spare) >> spare : Int64(bitPattern: (bits << spare) >> spare)
    }

    /// Returns `number` as a value of the type; nil if it is out of bounds and the mode is FAIL. For an unsigned type,
    /// a negative number counts as too large.
    func fit(_ number: Int64, _ overflow: Overflow) -> Int64? {
        if bounds.contains(number) { return number }
        // Redis subtracts `number` from the upper bound in 64 bits. If that overflows, it treats the number as too
        // large, so the smallest numbers saturate upwards. Apus does the same.
        let isFarBelow = number <= .min + bounds.upperBound
        return replacement(for: number, isTooLarge: !isSigned || number > 0 || isFarBelow, overflow)
    }

    /// Returns `value + increment` as a value of the type; nil if the sum is out of bounds and the mode is FAIL.
    func sum(_ value: Int64, _ increment: Int64, _ overflow: Overflow) -> Int64? {
        let (sum, overflows) = value.addingReportingOverflow(increment)
        if !overflows, bounds.contains(sum) { return sum }
        return replacement(for: sum, isTooLarge: increment > 0, overflow)
    }

    private func replacement(for number: Int64, isTooLarge: Bool, _ overflow: Overflow) -> Int64? {
        switch overflow {
        case .wraps: value(ofBits: UInt64(bitPattern: number))
        case .saturates: isTooLarge ? bounds.upperBound : bounds.lowerBound
        case .fails: nil
        }
    }
}
