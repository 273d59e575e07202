// Writes a `Double` with a fixed number of decimal places. The digits are those of C's `printf`, which is ten times slower.

/// Lends the text of C's "%.*f", or returns nil without calling `body` if the number is outside 2⁻⁶⁰ to 2⁵².
///
/// - Parameters:
///   - places: from 1 to 20. With 20, the number must be below 0.1.
///   - trimsZeros: whether zeros at the end are left out, and then a point at the end.
func withExactDecimals<Result>(_ number: Double, places: Int, trimsZeros: Bool, _ body: (Bytes) -> Result) -> Result? {
    // The number is `significand` × 2^-shift.
    let shift = 1075 - Int(number.exponentBitPattern)
    guard (1...112).contains(shift), (1...20).contains(places) else { return nil }
    let (significand, one) = (UInt128(number.significandBitPattern | 1 << 52), UInt128(1) << shift)
    var unit: UInt128 = 1
    for _ in 0..<places { unit &*= 10 }
    let scaled = (significand & (one - 1)) &* unit
    var (whole, decimals) = (UInt64(significand >> shift), scaled >> shift)
    let doubledRest = (scaled & (one - 1)) << 1
    if doubledRest > one || doubledRest == one && decimals & 1 == 1 { decimals += 1 }
    if decimals == unit { (whole, decimals) = (whole + 1, 0) }
    guard let decimals = UInt64(exactly: decimals) else { return nil }

    return unsafe withUnsafeTemporaryAllocation(of: UInt8.self, capacity: 48) { text in
        let base = unsafe text.baseAddress.unsafelyUnwrapped
        unsafe text.initialize(repeating: UInt8(ascii: "0"))
        let signCount = number < 0 ? 1 : 0
        unsafe text[0] = UInt8(ascii: "-")
        let point = unsafe signCount + writeUnsigned(whole, to: base + signCount)
        unsafe text[point] = UInt8(ascii: ".")
        var end = point + 1 + places
        _ = unsafe writeUnsigned(decimals, to: base + end - digitCount(decimals))
        while trimsZeros, unsafe text[end - 1] == UInt8(ascii: "0") { end -= 1 }
        return unsafe body(Bytes(base: base, count: end == point + 1 ? point : end))
    }
}
