// Parses floating-point numbers, and formats them with C's `printf` to get the same digits as Redis 7.0.
// `ShortestDecimal.swift` has the shortest format.

internal import Glibc

/// The text of a `LongDouble` must have fewer bytes than this. Redis has the same limit.
let longestNumberText = 5 * 1024

/// Parses all of `text` as a number, as Valkey reads scores. Valid are decimal numbers with or without an exponent, and
/// also "1.", ".5" and "inf". Leading white space, NaN, hexadecimal numbers and numbers outside the range of the type
/// are invalid.
///
/// - Parameters:
///   - isSaturating: whether numbers that are too large become infinite, and numbers that are too small become zero.
///   - allowsHexadecimal: whether hexadecimal numbers are valid. Redis accepts them, and sends them to its replicas.
public func parseDouble(_ text: Bytes, isSaturating: Bool = false, allowsHexadecimal: @autoclosure () -> Bool = false)
    -> Double?
{
    if let number = parseShortDecimal(text) { return number }
    for index in 0..<text.count where text[index] | 0x20 == UInt8(ascii: "x") && !allowsHexadecimal() { return nil }
    return unsafe parse(text, isSaturating: isSaturating) { start, end in unsafe strtod(start, end) }
}

/// Parses a number of up to 19 digits with an optional point, with the result of `strtod`, which is slower. Nil does not
/// mean that the text is invalid.
private func parseShortDecimal(_ text: Bytes) -> Double? {
    guard text.count > 0, text.count <= 24 else { return nil }
    let isNegative = text[0] == UInt8(ascii: "-")
    var (digits, point): (UInt64, Int?) = (0, nil)
    for index in (isNegative ? 1 : 0)..<text.count {
        let digit = text[index] &- UInt8(ascii: "0")
        if digit <= 9 {
            guard digits < 1_000_000_000_000_000_000 else { return nil }
            digits = digits &* 10 &+ UInt64(digit)
        } else {
            guard text[index] == UInt8(ascii: "."), point == nil else { return nil }
            point = index
        }
    }
    let places = point.map { text.count - 1 - $0 } ?? 0
    guard text.count > (isNegative ? 1 : 0) + (point == nil ? 0 : 1), places < powersOfTen.count else { return nil }
    let magnitude = quotient(digits, powersOfTen[places])
    return isNegative ? -magnitude : magnitude
}

/// Returns the nearest `Double`. A `Double` must be able to represent the divisor exactly.
private func quotient(_ dividend: UInt64, _ divisor: UInt64) -> Double {
    guard dividend > 1 << 53 else { return Double(dividend) / Double(divisor) }
    let (shift, divisorShift) = (dividend.leadingZeroBitCount, divisor.leadingZeroBitCount)
    let scaled = dividend << shift
    // The quotient has at least 63 bits. Its lowest one then only decides a tie, as a remainder would.
    let (bits, rest) = (divisor << divisorShift).dividingFullWidth((scaled >> 1, scaled << 63))
    return Double(bits | (rest == 0 ? 0 : 1)) * Double(bitPattern: UInt64(1023 - 63 - shift + divisorShift) << 52)
}

private let powersOfTen: [UInt64] = (0..<19).reduce(into: [1]) { powers, _ in
    powers.append(powers[powers.count - 1] * 10)
}

/// Lends the text of `number` with up to 17 significant digits (C's "%.17g"), as Redis 7.0 writes doubles.
public func withLongText<Result>(_ number: Double, _ body: (Bytes) -> Result) -> Result {
    // In this range, "%g" writes no exponent.
    if (1e-4..<1e15).contains(number.magnitude) {
        let small = [1e-3, 1e-2, 1e-1, 1].count { number.magnitude < $0 }
        let places = small > 0 ? 16 + small : 17 - digitCount(UInt64(number.magnitude))
        if let result = withExactDecimals(number, places: places, trimsZeros: true, body) { return result }
    }
    return withText(capacity: 32, format: "%.17g", number, body)
}

/// Lends the text of `number` with up to 12 significant digits (C's "%.12g"), as search writes computed numbers.
public func withShortText<Result>(_ number: Double, _ body: (Bytes) -> Result) -> Result {
    withText(capacity: 32, format: "%.12g", number, body)
}

/// Lends the text of `number` with `digits` decimal places (C's "%.*f").
public func withFixedText<Result>(_ number: Double, digitsAfterPoint digits: Int, _ body: (Bytes) -> Result) -> Result {
    withExactDecimals(number, places: digits, trimsZeros: false, body)
        ?? withText(capacity: longestNumberText, format: "%.\(digits)f", number, body)
}

/// A result of `strtod` or `strtold`.
protocol ParsedNumber {
    var isNaN: Bool { get }
    var isFinite: Bool { get }
    var isZero: Bool { get }
}

extension Double: ParsedNumber {}

/// Parses all of `text` with `read`, which is `strtod` or `strtold`. The text is copied to add a terminating zero byte.
func parse<Number: ParsedNumber>(
    _ text: Bytes,
    isSaturating: Bool = false,
    _ read: (UnsafePointer<CChar>, UnsafeMutablePointer<UnsafeMutablePointer<CChar>?>) -> Number
) -> Number? {
    guard text.count > 0, text[0] != UInt8(ascii: " "), !(9...13).contains(text[0]) else { return nil }
    return unsafe withUnsafeTemporaryAllocation(of: CChar.self, capacity: text.count + 1) { buffer -> Number? in
        let start = unsafe buffer.baseAddress.unsafelyUnwrapped
        unsafe UnsafeMutableRawPointer(start).copyMemory(from: text.base, byteCount: text.count)
        unsafe start[text.count] = 0

        var end: UnsafeMutablePointer<CChar>?
        errno = 0
        let number = unsafe read(start, &end)
        guard unsafe end == start + text.count, !number.isNaN else { return nil }
        // C reports a range error for subnormal numbers, but they are valid.
        return !isSaturating && errno == ERANGE && (!number.isFinite || number.isZero) ? nil : number
    }
}

/// Lends the text that C's `printf` writes for `number`.
private func withText<Result>(
    capacity: Int,
    format: String,
    _ number: any CVarArg,
    _ body: (Bytes) -> Result
) -> Result {
    unsafe withUnsafeTemporaryAllocation(byteCount: capacity, alignment: 1) { buffer in
        let base = unsafe buffer.baseAddress.unsafelyUnwrapped
        let count = unsafe withVaList([number]) { arguments in
            unsafe vsnprintf(base.assumingMemoryBound(to: CChar.self), capacity, format, arguments)
        }
        precondition(count > 0 && count < capacity, "the text of the number does not fit into the buffer")
        return unsafe body(Bytes(base: base, count: Int(count)))
    }
}
