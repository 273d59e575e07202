// The numbers with which INCRBYFLOAT calculates. Redis uses C's `long double`, which has 80 bits on x86-64 and 128 bits
// on arm64. Swift has no type of 128 bits, so C does the arithmetic.

internal import CApusSystem

/// A `long double` of C.
public struct LongDouble: ParsedNumber, ExpressibleByIntegerLiteral {
    fileprivate let bits: apus_long_double

    fileprivate init(bits: apus_long_double) { self.bits = bits }
    public init(_ number: Double) { bits = apus_long_double_of(number) }
    public init(integerLiteral number: Int32) { self.init(Double(number)) }

    public init(integer: Int64) { bits = apus_long_double_of_integer(integer) }

    public static var greatest: LongDouble { LongDouble(bits: apus_long_double_greatest()) }

    public var negated: LongDouble { LongDouble(bits: apus_long_double_negated(bits)) }
    public var isFinite: Bool { apus_long_double_is_finite(bits) }
    var isNaN: Bool { apus_long_double_is_nan(bits) }
    var isZero: Bool { apus_long_double_is_zero(bits) }

    public static func + (left: LongDouble, right: LongDouble) -> LongDouble {
        LongDouble(bits: apus_long_double_sum(left.bits, right.bits))
    }

    public static func += (left: inout LongDouble, right: LongDouble) { left = left + right }

    public static func < (left: LongDouble, right: LongDouble) -> Bool {
        apus_long_double_is_less(left.bits, right.bits)
    }

    /// The number without its fraction; nil outside the range of `Int64`.
    public var truncated: Int64? {
        var result: Int64 = 0
        return unsafe apus_long_double_truncate(bits, &result) ? result : nil
    }

    /// Lends the text with up to 17 significant digits, and an exponent if it is large or small.
    public func withSignificantDigits<Result>(_ body: (Bytes) -> Result) -> Result {
        guard !isNaN else { return Array("nan".utf8).withBytes(body) }
        var text = [UInt8](repeating: 0, count: 32)
        let count = Int(unsafe apus_long_double_format_significant(&text, 32, bits))
        return text.withBytes { body($0[0..<count]) }
    }

    /// A thousand times the number, rounded up. Nil above the range of `Int64`, and `Int64.min` below it.
    public var thousandfold: Int64? {
        var result: Int64 = 0
        return unsafe apus_long_double_thousandfold(bits, &result) ? result : nil
    }
}

/// Parses all of `text` as a number, like C's `strtold`. It also accepts "inf", hexadecimal numbers, "1." and ".5".
/// Leading white space, NaN and numbers outside the range of the type are invalid.
public func parseLongDouble(_ text: Bytes) -> LongDouble? {
    guard text.count < longestNumberText else { return nil }
    return unsafe parse(text) { start, end in LongDouble(bits: unsafe apus_long_double_parse(start, end)) }
}

/// Lends the text that INCRBYFLOAT stores and replies: up to 17 digits after the point, no trailing zeros, no exponent.
public func withLongDoubleText<Result>(_ number: LongDouble, _ body: (Bytes) -> Result) -> Result {
    unsafe withUnsafeTemporaryAllocation(of: CChar.self, capacity: longestNumberText) { buffer in
        let base = unsafe buffer.baseAddress.unsafelyUnwrapped
        var count = unsafe Int(apus_long_double_format(base, longestNumberText, number.bits))
        precondition(count > 0 && count < longestNumberText, "the text of the number does not fit into the buffer")
        let text = unsafe Bytes(base: base, count: count)
        guard number.isFinite else { return body(text) }
        while text[count - 1] == UInt8(ascii: "0") { count -= 1 }
        if text[count - 1] == UInt8(ascii: ".") { count -= 1 }
        let isNegativeZero = count == 2 && text[0] == UInt8(ascii: "-") && text[1] == UInt8(ascii: "0")
        return body(text[(isNegativeZero ? 1 : 0)..<count])
    }
}

/// Lends the same text as for `LongDouble(number)`, but faster.
public func withLongDoubleText<Result>(ofDouble number: Double, _ body: (Bytes) -> Result) -> Result {
    // A smaller number can become a negative zero, which has no sign here.
    let exact = number.magnitude < 1e-16 ? nil : withExactDecimals(number, places: 17, trimsZeros: true, body)
    return exact ?? withLongDoubleText(LongDouble(number), body)
}
