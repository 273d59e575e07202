// Parses floating-point numbers, and formats them with C's `printf` to get the same digits as Redis 7.0.
// `ShortestDecimal.swift` has the shortest format.

internal import Glibc

#if arch(x86_64)
    /// The type with which INCRBYFLOAT calculates. Redis uses C's `long double`, which has 80 bits here.
    public typealias LongDouble = Float80
#else
    /// The type with which INCRBYFLOAT calculates. Swift has no larger one on this processor, so 0.1 + 0.2 gives
    /// 0.30000000000000004. The result of Redis is 0.3, since its `long double` has 128 bits here.
    public typealias LongDouble = Double
#endif

/// The text of a `LongDouble` must have fewer bytes than this. Redis has the same limit.
private let longestText = 5 * 1024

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

/// Parses a number of up to 15 digits with an optional point. A `Double` represents both the digits and the power of
/// ten exactly, so their quotient equals the result of `strtod`, which is slower. Nil does not mean that the text is
/// invalid.
private func parseShortDecimal(_ text: Bytes) -> Double? {
    guard text.count > 0, text.count <= 16 else { return nil }
    let isNegative = text[0] == UInt8(ascii: "-")
    var (digits, digitCount, afterPoint): (Int64, Int, Int?) = (0, 0, nil)
    for index in (isNegative ? 1 : 0)..<text.count {
        let digit = text[index] &- UInt8(ascii: "0")
        if digit <= 9 {
            digits = digits &* 10 &+ Int64(digit)
            digitCount += 1
            if let places = afterPoint { afterPoint = places + 1 }
        } else {
            guard text[index] == UInt8(ascii: "."), afterPoint == nil else { return nil }
            afterPoint = 0
        }
    }
    guard digitCount > 0, digitCount <= 15 else { return nil }
    let magnitude = Double(digits) / powersOfTen[afterPoint ?? 0]
    return isNegative ? -magnitude : magnitude
}

private let powersOfTen: [Double] = [
    1, 1e1, 1e2, 1e3, 1e4, 1e5, 1e6, 1e7, 1e8, 1e9, 1e10, 1e11, 1e12, 1e13, 1e14, 1e15,
]

/// Parses all of `text` as a number, like C's `strtold`. It also accepts "inf", hexadecimal numbers, "1." and ".5".
/// Leading white space, NaN and numbers outside the range of the type are invalid.
public func parseLongDouble(_ text: Bytes) -> LongDouble? {
    guard text.count < longestText else { return nil }
    #if arch(x86_64)
        return unsafe parse(text) { start, end in unsafe strtold(start, end) }
    #else
        return unsafe parse(text) { start, end in unsafe strtod(start, end) }
    #endif
}

/// Lends the text of `number` with up to 17 significant digits (C's "%.17g"), as Redis 7.0 writes doubles.
public func withLongText<Result>(_ number: Double, _ body: (Bytes) -> Result) -> Result {
    withText(capacity: 32, format: "%.17g", number) { text, _ in body(text) }
}

/// Lends the text of `number` with `digits` decimal places (C's "%.*f").
public func withFixedText<Result>(_ number: Double, digitsAfterPoint digits: Int, _ body: (Bytes) -> Result) -> Result {
    withText(capacity: longestText, format: "%.\(digits)f", number) { text, _ in body(text) }
}

/// Lends the text that INCRBYFLOAT stores and replies: up to 17 digits after the point, no trailing zeros, no exponent.
public func withLongDoubleText<Result>(_ number: LongDouble, _ body: (Bytes) -> Result) -> Result {
    #if arch(x86_64)
        let format = "%.17Lf"
    #else
        let format = "%.17f"
    #endif
    return withText(capacity: longestText, format: format, number) { text, hasPoint in
        guard hasPoint else { return body(text) }
        var count = text.count
        while text[count - 1] == UInt8(ascii: "0") { count -= 1 }
        if text[count - 1] == UInt8(ascii: ".") { count -= 1 }
        let isNegativeZero = count == 2 && text[0] == UInt8(ascii: "-") && text[1] == UInt8(ascii: "0")
        return body(text[(isNegativeZero ? 1 : 0)..<count])
    }
}

/// Parses all of `text` with `read`, which is `strtod` or `strtold`. The text is copied to add a terminating zero byte.
private func parse<Number: BinaryFloatingPoint>(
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
        return !isSaturating && errno == ERANGE && (number.isInfinite || number.isZero) ? nil : number
    }
}

/// Lends the text that C's `printf` writes for `number`, and whether it contains a point.
private func withText<Result>(
    capacity: Int,
    format: String,
    _ number: any CVarArg,
    _ body: (Bytes, _ hasPoint: Bool) -> Result
) -> Result {
    unsafe withUnsafeTemporaryAllocation(byteCount: capacity, alignment: 1) { buffer in
        let base = unsafe buffer.baseAddress.unsafelyUnwrapped
        let count = unsafe withVaList([number]) { arguments in
            unsafe vsnprintf(base.assumingMemoryBound(to: CChar.self), capacity, format, arguments)
        }
        precondition(count > 0 && count < capacity, "the text of the number does not fit into the buffer")
        let hasPoint = unsafe memchr(base, Int32(UInt8(ascii: ".")), Int(count)) != nil
        return unsafe body(Bytes(base: base, count: Int(count)), hasPoint)
    }
}
