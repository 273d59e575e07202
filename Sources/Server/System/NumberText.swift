// Formats numbers for INFO and for the log.

/// Returns `number` with `places` decimal places, or "0" if it is not finite or its magnitude is 10^12 or more.
func decimal(_ number: Double, _ places: Int = 2) -> String {
    var scale = 1
    for _ in 0..<places { scale *= 10 }
    guard number.isFinite, abs(number) < 1e12 else { return "0" }
    let scaled = Int((abs(number) * Double(scale)).rounded())
    return "\(number < 0 ? "-" : "")\(scaled / scale).\(padded(scaled % scale, places))"
}

/// Returns a number of bytes in a readable form, such as `1.50M`.
func human(_ byteCount: Int) -> String {
    let units = ["K", "M", "G", "T", "P"]
    guard byteCount >= 1024 else { return "\(byteCount)B" }
    var (number, unit) = (Double(byteCount) / 1024, 0)
    while number >= 1024, unit < units.count - 1 {
        number /= 1024
        unit += 1
    }
    return decimal(number) + units[unit]
}

/// Returns `number` without a point if it is whole.
func trimmed(_ number: Double) -> String { Int(exactly: number).map { "\($0)" } ?? "\(number)" }
