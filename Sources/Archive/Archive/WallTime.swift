// A time as an operator types and reads it.

internal import Glibc

package struct WallTime: CustomStringConvertible, Sendable {
    private static let units: [(names: [Substring], milliseconds: Double)] = [
        (["ms", "millisecond"], 1), (["s", "sec", "second"], 1000), (["m", "min", "minute"], 60_000),
        (["h", "hr", "hour"], 3_600_000),
        (["d", "day"], 86_400_000), (["w", "week"], 604_800_000),
    ]

    /// Unix time.
    package let milliseconds: Int64
    /// Whether the text had no zone, so that of this machine applies.
    package private(set) var isLocal = false

    package init(_ milliseconds: Int64) { self.milliseconds = milliseconds }

    /// Reads a Unix time, ISO 8601, the formats of `date` and of logs, or a text such as `10 minutes ago` or `14:30`.
    package init?(_ text: String, now: Int64) {
        let words = text.lowercased().split(whereSeparator: \.isWhitespace)
        let word = words.count == 1 ? words[0] : ""
        let digitCount = word.allSatisfy(Self.isDigit) ? word.count : 0
        if word == "now" {
            self.init(now)
        } else if [8, 12, 14].contains(digitCount), word.hasPrefix("20") {
            // As a Unix time, it would lie in the 1970s or after 2600.
            self.init(iso: word)
        } else if [16, 19].contains(digitCount), let milliseconds = Int64(word.prefix(13)) {
            self.init(milliseconds)
        } else if let number = Self.number(word.drop { $0 == "@" }) {
            self.init(Int64((number < 1e11 ? number * 1000 : number).rounded()))
        } else if let sign = ["-", "now-"].first(where: { words.joined().starts(with: $0) }) {
            guard let age = Self.duration(words.joined(separator: "").dropFirst(sign.count)) else { return nil }
            self.init(now - age)
        } else if words.last == "ago" {
            guard let age = Self.duration(words.dropLast().map { $0 == "a" || $0 == "an" ? "1" : $0 }.joined()[...])
            else { return nil }
            self.init(now - age)
        } else if let time = WallTime(iso: words.joined(separator: " ")[...]) {
            self = time
        } else {
            self.init(words: words, now: now)
        }
    }

    /// ISO 8601 in UTC, with milliseconds.
    package var description: String {
        var (seconds, parts) = unsafe (time_t(max(0, milliseconds) / 1000), tm())
        unsafe gmtime_r(&seconds, &parts)
        func two(_ number: Int32) -> String { number < 10 ? "0\(number)" : "\(number)" }
        let day = unsafe "\(parts.tm_year + 1900)-\(two(parts.tm_mon + 1))-\(two(parts.tm_mday))"
        return
            unsafe "\(day)T\(two(parts.tm_hour)):\(two(parts.tm_min)):\(two(parts.tm_sec)).\("\(1000 + max(0, milliseconds) % 1000)".dropFirst())Z"
    }

    /// - Parameter summerTime: as `tm_isdst`, for a text without a zone.
    init?(iso text: Substring, summerTime: Int32 = -1) {
        var rest = text
        func skip(_ characters: String) -> Bool {
            rest.first.map(characters.contains) == true && rest.popFirst() != nil
        }
        func digits(_ count: Int, after separators: String, below limit: Int32) -> Int32? {
            let start = rest.dropFirst(rest.first.map(separators.contains) == true ? 1 : 0)
            guard start.prefix(count).count(where: Self.isDigit) == count, let number = Int32(start.prefix(count)),
                number < limit
            else { return nil }
            rest = start.dropFirst(count)
            return number
        }
        guard let year = digits(4, after: "", below: 10_000), let month = digits(2, after: "-", below: 13),
            let day = digits(2, after: "-", below: 32)
        else { return nil }
        var parts = unsafe tm()
        unsafe (parts.tm_year, parts.tm_mon, parts.tm_mday, parts.tm_isdst) = (year - 1900, month - 1, day, summerTime)
        if let hour = digits(2, after: "t ", below: 24) {
            unsafe (parts.tm_hour, parts.tm_min, parts.tm_sec) = (
                hour, digits(2, after: ":", below: 60) ?? 0, digits(2, after: ":", below: 60) ?? 0
            )
        }
        let fraction = skip(".,") ? rest.prefix(while: Self.isDigit) : ""
        rest = rest.dropFirst(fraction.count).drop { $0 == " " }
        var (zoneMinutes, isLocal) = (Int32(0), rest.isEmpty)
        if case let sign:Int32 = rest.first == "-" ? -1 : 1, skip("+-") {
            guard let hours = digits(2, after: "", below: 24) else { return nil }
            (zoneMinutes, isLocal) = (sign * (60 * hours + (digits(2, after: ":", below: 60) ?? 0)), false)
        }
        let seconds = unsafe isLocal ? mktime(&parts) : timegm(&parts)
        // Both functions turn 30 February into a day of March.
        guard ["", "z", "utc", "gmt"].contains(rest), unsafe parts.tm_mday == day, unsafe parts.tm_mon == month - 1
        else { return nil }
        self.init(1000 * (Int64(seconds) - 60 * Int64(zoneMinutes)) + (Int64((fraction + "000").prefix(3)) ?? 0))
        self.isLocal = isLocal
    }

    private static func duration(_ text: Substring) -> Int64? {
        var (rest, sum) = (text, 0.0)
        repeat {
            let count = rest.prefix { !$0.isLetter }
            let name = rest[count.endIndex...].prefix(while: \.isLetter)
            guard let number = number(count),
                let unit = units.first(where: { $0.names.contains { $0 == name || $0 + "s" == name } })
            else { return nil }
            (rest, sum) = (rest[name.endIndex...], sum + number * unit.milliseconds)
        } while !rest.isEmpty
        return sum < 1e14 ? Int64(sum) : nil
    }

    private static func number(_ text: Substring) -> Double? {
        text.allSatisfy { isDigit($0) || $0 == "." } ? Double(text).flatMap { $0 < 1e14 ? $0 : nil } : nil
    }

    static func isDigit(_ character: Character) -> Bool { character.isASCII && character.isNumber }
}
