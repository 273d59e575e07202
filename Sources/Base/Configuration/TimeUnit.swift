// Reads durations such as `30s`, `1.5h` and `1h30m`, for directives and for the options of the tools.

/// The raw value is the length in microseconds.
package enum TimeUnit: Double, Sendable {
    case microseconds = 1, milliseconds = 1e3, seconds = 1e6, minutes = 6e7

    private static let lengths: [String: Double] = [
        "us": 1, "ms": 1e3, "s": 1e6, "sec": 1e6, "m": 6e7, "min": 6e7, "h": 36e8, "d": 864e8, "w": 6048e8,
    ]

    /// Returns the length of `text` in this unit; nil unless that is a whole `Int`. Each number needs a unit.
    /// A capital M alone is no unit, because other programs take it for months.
    package func count(in text: String) -> Int? {
        var (rest, total) = (text[...], 0.0)
        repeat {
            let digits = rest.prefix { $0.isNumber || $0 == "." }
            let symbol = rest[digits.endIndex...].prefix(while: \.isLetter)
            guard let number = Double(digits), symbol != "M", let length = Self.lengths[symbol.lowercased()] else {
                return nil
            }
            (rest, total) = (rest[symbol.endIndex...], total + (number * length).rounded())
        } while !rest.isEmpty
        return Int(exactly: total / rawValue)
    }
}

extension Kind where Value == Int {
    /// A number of `unit`, or a duration with units of its own. CONFIG GET shows the number.
    static func time(
        in unit: TimeUnit,
        _ range: ClosedRange<Int> = 0...Int(Int32.max),
        stored: @escaping @Sendable (Int) -> Int = { $0 }
    ) -> Kind {
        let number = integer(range, stored: stored)
        @Sendable func read(_ bytes: [UInt8]) throws(Refusal) -> Int {
            // A text that is no duration gets the errors of Redis.
            guard TimeUnit.microseconds.count(in: lowercased(bytes)) != nil else { return try number.read([bytes], 0) }
            let text = String(decoding: bytes, as: UTF8.self)
            if let count = unit.count(in: text), range.contains(count) { return stored(count) }
            let hint = text.hasSuffix("M") ? ". M could mean months, so write m or d" : ""
            throw Refusal("argument must be whole \(unit) between \(range.lowerBound) and \(range.upperBound)\(hint)")
        }
        return Kind(read, show: number.show).accepting(number.validValues)
    }
}
