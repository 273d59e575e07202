// Converts integers from and to decimal text. Only one spelling is valid, as in Redis: no plus sign, no leading zeros
// and no white space.

internal import Glibc

/// The length of the longest integers in bytes: "-9223372036854775808" and "18446744073709551615".
public let longestIntegerText = 20

/// Parses `text` as a 64-bit signed integer; nil unless it is in the canonical spelling.
///
/// Redis uses this rule for arguments, and to decide which values are stored as integers. "+1", "01", "-0", " 1" and
/// the empty text are invalid.
@inlinable
public func parseInteger(_ text: Bytes) -> Int64? {
    // The length or the first byte rules out most texts that are not numbers.
    guard text.count > 0, text.count <= longestIntegerText, text[0] <= UInt8(ascii: "9") else { return nil }
    return parseShortInteger(text)
}

/// Parses one to eight digits at once. Zeros may lead. Nil for any other text.
@inlinable @inline(__always)
public func parseDigits(_ text: Bytes) -> Int64? {
    let count = text.count
    guard count > 0, count <= 8 else { return nil }
    // The two loads may overlap.
    let word =
        if count >= 4 {
            UInt64(text.word32(at: 0)) | UInt64(text.word32(at: count &- 4)) &<< (8 &* count &- 32)
        } else {
            UInt64(count > 1 ? text.word16(at: 0) : 0) | UInt64(text[count &- 1]) &<< (8 &* count &- 8)
        }
    return parseDigits(count, in: word)
}

/// Like `parseDigits(_:)`, for the lowest `count` bytes of `word`.
@inlinable @inline(__always)
public func parseDigits(_ count: Int, in word: UInt64) -> Int64? {
    guard count > 0, count <= 8 else { return nil }
    // The last digit goes into the highest byte. Each product then joins neighbouring numbers.
    let digits = (word ^ 0x3030_3030_3030_3030) &<< (64 &- 8 &* count)
    guard ((digits &+ 0x7676_7676_7676_7676) | digits) & 0x8080_8080_8080_8080 == 0 else { return nil }
    let pairs = (digits &* (10 << 8 + 1)) >> 8 & 0x00FF_00FF_00FF_00FF
    let fours = (pairs &* (100 << 16 + 1)) >> 16 & 0x0000_FFFF_0000_FFFF
    return Int64((fours &* (10_000 << 32 + 1)) >> 32)
}

@usableFromInline
func parseShortInteger(_ text: Bytes) -> Int64? {
    if text[0] != UInt8(ascii: "0"), let number = parseDigits(text) { return number }
    let isNegative = text[0] == UInt8(ascii: "-")
    let digits = text[(isNegative ? 1 : 0)..<text.count]
    guard let magnitude = parseUnsigned(digits), !(isNegative && magnitude == 0) else { return nil }
    guard isNegative else { return Int64(exactly: magnitude) }
    return magnitude <= Int64.min.magnitude ? Int64(truncatingIfNeeded: 0 &- magnitude) : nil
}

/// Parses `text` as a 64-bit unsigned integer; nil unless it is in the canonical spelling.
public func parseUnsigned(_ text: Bytes) -> UInt64? {
    guard text.count > 0, text.count <= longestIntegerText else { return nil }
    if text[0] == UInt8(ascii: "0") { return text.count == 1 ? 0 : nil }

    var number: UInt64 = 0
    for offset in 0..<min(text.count, 19) {  // 19 digits always fit
        let digit = text[offset] &- UInt8(ascii: "0")
        guard digit <= 9 else { return nil }
        number = number &* 10 &+ UInt64(digit)
    }
    guard text.count == longestIntegerText else { return number }

    let digit = text[19] &- UInt8(ascii: "0")
    guard digit <= 9 else { return nil }
    let (tenfold, isTooLarge) = number.multipliedReportingOverflow(by: 10)
    let (sum, isStillTooLarge) = tenfold.addingReportingOverflow(UInt64(digit))
    return isTooLarge || isStillTooLarge ? nil : sum
}

/// Returns the length of the number's text in bytes.
public func integerTextByteCount(_ number: Int64) -> Int {
    digitCount(number.magnitude) + (number < 0 ? 1 : 0)
}

/// Writes the text of `number` to `destination`, which must have a capacity of `longestIntegerText` bytes.
///
/// - Returns: the number of bytes written.
@unsafe
public func writeInteger(_ number: Int64, to destination: UnsafeMutableRawPointer) -> Int {
    guard number < 0 else { return unsafe writeUnsigned(UInt64(number), to: destination) }
    unsafe destination.storeBytes(of: UInt8(ascii: "-"), as: UInt8.self)
    return 1 + (unsafe writeUnsigned(number.magnitude, to: destination + 1))
}

/// Writes the text of `number` to `destination`, which must have a capacity of `longestIntegerText` bytes.
///
/// - Returns: the number of bytes written.
@unsafe
public func writeUnsigned(_ number: UInt64, to destination: UnsafeMutableRawPointer) -> Int {
    let count = digitCount(number)
    var rest = number
    var end = count
    while rest >= 100 {  // two digits at a time need half the divisions
        let (quotient, pair) = rest.quotientAndRemainder(dividingBy: 100)
        end -= 2
        unsafe copyDigitPair(Int(pair), to: destination + end)
        rest = quotient
    }
    if rest >= 10 {
        unsafe copyDigitPair(Int(rest), to: destination)
    } else {
        unsafe destination.storeBytes(of: UInt8(ascii: "0") + UInt8(rest), as: UInt8.self)
    }
    return count
}

/// Lends the text of `number` to `body`.
@inlinable
public func withIntegerText<Result>(_ number: Int64, _ body: (Bytes) -> Result) -> Result {
    var text: (UInt64, UInt64, UInt64) = (0, 0, 0)
    return unsafe withUnsafeMutableBytes(of: &text) { buffer in
        let base = unsafe buffer.baseAddress.unsafelyUnwrapped
        let count = unsafe writeInteger(number, to: base)
        return unsafe body(Bytes(base: base, count: count))
    }
}

/// Lends the text of `number` to `body`.
public func withUnsignedText<Result>(_ number: UInt64, _ body: (Bytes) -> Result) -> Result {
    var text: (UInt64, UInt64, UInt64) = (0, 0, 0)
    return unsafe withUnsafeMutableBytes(of: &text) { buffer in
        let base = unsafe buffer.baseAddress.unsafelyUnwrapped
        let count = unsafe writeUnsigned(number, to: base)
        return unsafe body(Bytes(base: base, count: count))
    }
}

func digitCount(_ number: UInt64) -> Int {
    var (count, rest) = (0, number)
    while rest >= 10_000 {
        rest /= 10_000
        count += 4
    }
    if rest < 10 { return count + 1 }
    if rest < 100 { return count + 2 }
    return rest < 1000 ? count + 3 : count + 4
}

private let digitPairs: StaticString = """
    00010203040506070809101112131415161718192021222324\
    25262728293031323334353637383940414243444546474849\
    50515253545556575859606162636465666768697071727374\
    75767778798081828384858687888990919293949596979899
    """

@inline(__always)
private func copyDigitPair(_ pair: Int, to destination: UnsafeMutableRawPointer) {
    unsafe destination.copyMemory(from: digitPairs.utf8Start + 2 * pair, byteCount: 2)
}
