// Formats numbers for INFO and for the log.

/// Returns `number` with `places` decimal places, or "0" if it is not finite or its magnitude is 10^12 or more.
package func decimal(_ number: Double, _ places: Int = 2) -> String {
    var scale = 1
    for _ in 0..<places { scale *= 10 }
    guard number.isFinite, abs(number) < 1e12 else { return "0" }
    let scaled = Int((abs(number) * Double(scale)).rounded())
    // INFO formats dozens of numbers, and joining strings would cost more than all the rest of it.
    var digitCount = places + 1
    var whole = scaled / scale
    while whole >= 10 { (whole, digitCount) = (whole / 10, digitCount + 1) }
    let byteCount = digitCount + 1 + (number < 0 ? 1 : 0)
    return unsafe String(unsafeUninitializedCapacity: byteCount) { bytes in
        var rest = scaled
        for position in (0..<byteCount).reversed() {
            let isPoint = position == byteCount - 1 - places
            unsafe bytes[position] = isPoint ? UInt8(ascii: ".") : UInt8(ascii: "0") + UInt8(rest % 10)
            if !isPoint { rest /= 10 }
        }
        if number < 0 { unsafe bytes[0] = UInt8(ascii: "-") }
        return byteCount
    }
}

/// Returns a number of bytes in a readable form, such as `1.50M`.
package func human(_ byteCount: Int) -> String {
    guard byteCount >= 1024 else { return byteCount.description + "B" }
    let units = ["K", "M", "G", "T", "P"]
    var (number, unit) = (Double(byteCount) / 1024, 0)
    while number >= 1024, unit < units.count - 1 {
        number /= 1024
        unit += 1
    }
    return decimal(number) + units[unit]
}

/// Returns `number` without a point if it is whole.
package func trimmed(_ number: Double) -> String { Int(exactly: number).map { "\($0)" } ?? "\(number)" }
