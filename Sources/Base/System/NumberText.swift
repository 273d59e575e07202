// Formats numbers for INFO and for the log.

package import ApusProtocol

/// Returns `number` with `places` decimal places, or "0" if it is not finite or its magnitude is 10^12 or more.
package func decimal(_ number: Double, _ places: Int = 2) -> String { text { $0.append(number, places: places) } }

/// Returns a number of bytes in a readable form, such as `1.50M`.
package func human(_ byteCount: Int) -> String { text { $0.append(readableByteCount: byteCount) } }

/// Returns `number` without a point if it is whole.
package func trimmed(_ number: Double) -> String { Int(exactly: number).map { "\($0)" } ?? "\(number)" }

private func text(_ write: (ReplyBuffer) -> Void) -> String {
    let buffer = ReplyBuffer(capacity: 64)
    write(buffer)
    return withExtendedLifetime(buffer) { buffer.unsent.text }
}

extension ReplyBuffer {
    /// Appends the text of `decimal`. There may be 1 to 6 `places`.
    package func append(_ number: Double, places: Int) {
        guard abs(number) < 1e12 else { return append("0") }
        let scale = (0..<places).reduce(Int64(1)) { scale, _ in scale &* 10 }
        let (whole, fraction) = Int64((abs(number) * Double(scale)).rounded()).quotientAndRemainder(dividingBy: scale)
        if number < 0 { append("-") }
        append(digitsOf: whole)
        append(".")
        var unit = scale / 10
        while unit > max(1, fraction) {
            append("0")
            unit /= 10
        }
        append(digitsOf: fraction)
    }

    /// Appends the text of `human`.
    package func append(readableByteCount count: Int) {
        let units: InlineArray<6, StaticString> = ["B", "K", "M", "G", "T", "P"]
        let unit = min((Int.bitWidth - 1 - max(1, count).leadingZeroBitCount) / 10, units.count - 1)
        if unit == 0 {
            append(digitsOf: Int64(count))
        } else {
            append(Double(count) / Double(1 << (10 * unit)), places: 2)
        }
        append(units[unit])
    }
}
