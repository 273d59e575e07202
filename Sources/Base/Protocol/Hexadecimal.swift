// Reads and writes hexadecimal digits. The writers are inlinable, because DIGEST must not run unspecialized code.

/// Returns the value of a hexadecimal digit.
public func hexDigit(_ byte: UInt8) -> UInt8? {
    switch byte {
    case UInt8(ascii: "0")...UInt8(ascii: "9"): byte - UInt8(ascii: "0")
    case UInt8(ascii: "a")...UInt8(ascii: "f"): byte - UInt8(ascii: "a") + 10
    case UInt8(ascii: "A")...UInt8(ascii: "F"): byte - UInt8(ascii: "A") + 10
    default: nil
    }
}

extension Sequence<UInt8> {
    /// Two lowercase digits for each byte.
    @inlinable public var hexText: String {
        var digits: [UInt8] = []
        digits.reserveCapacity(2 * underestimatedCount)
        for byte in self {
            digits.append(digit(for: byte >> 4))
            digits.append(digit(for: byte & 15))
        }
        return String(decoding: digits, as: UTF8.self)
    }
}

extension FixedWidthInteger where Self: UnsignedInteger {
    /// Two lowercase digits for each byte of the type, so with leading zeros.
    @inlinable public var hexText: String {
        (0..<Self.bitWidth / 8).reversed().lazy.map { UInt8(truncatingIfNeeded: self >> (8 * $0)) }.hexText
    }
}

@inlinable
func digit(for value: UInt8) -> UInt8 { value + (value < 10 ? UInt8(ascii: "0") : UInt8(ascii: "a") - 10) }
