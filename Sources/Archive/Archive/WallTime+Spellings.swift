// Reads the spellings of `date`, of logs, of HTTP and of people, by turning them into ISO 8601.

internal import Glibc

extension WallTime {
    /// The words may have any order. Without a date, the day of `now` applies.
    init?(words: [Substring], now: Int64) {
        var spelling = Spelling()
        for word in words { guard spelling.take(word.dropLast(word.hasSuffix(",") ? 1 : 0)) else { return nil } }
        guard let clock = spelling.clockText else { return nil }
        let zone = spelling[.offset] ?? spelling[.zone] ?? ""
        // The name of a zone is ambiguous, so only the names of UTC and of this machine count.
        let offset = WallTime(iso: "1970-01-02t00:00\(zone)").flatMap {
            $0.isLocal ? nil : 86_400_000 - $0.milliseconds
        }
        guard let date = spelling.dateText(now: now, zoneMilliseconds: offset) else { return nil }
        let text: Substring = "\(date)t\(clock)"
        guard offset == nil, !zone.isEmpty else {
            self.init(iso: text + zone)
            return
        }
        // When summer time ends, the name tells the two equal hours apart.
        let candidates = [0, 1].compactMap { WallTime(iso: text, summerTime: $0) }
        guard let index = candidates.indices.first(where: { candidates[$0].isInLocalZone(zone, isSummer: $0 == 1) })
        else { return nil }
        self = candidates[index]
    }

    private func isInLocalZone(_ name: Substring, isSummer: Bool) -> Bool {
        var (seconds, parts) = unsafe (time_t(milliseconds / 1000), tm())
        unsafe localtime_r(&seconds, &parts)
        guard let zone = unsafe parts.tm_zone, unsafe (parts.tm_isdst > 0) == isSummer else { return false }
        return unsafe String(cString: zone).lowercased() == name
    }
}

private struct Spelling {
    enum Part { case weekday, year, month, day, relativeDay, clock, half, offset, zone }

    private static let weekdays = ["monday", "tuesday", "wednesday", "thursday", "friday", "saturday", "sunday"]
    private static let months = [
        "january", "february", "march", "april", "may", "june", "july", "august", "september", "october", "november",
        "december",
    ]

    private var parts: [Part: Substring] = [:]

    subscript(part: Part) -> Substring? { parts[part] }

    var clockText: String? {
        guard let clock = parts[.clock] else { return parts[.half] == nil ? "00:00" : nil }
        let digits = clock.prefix { $0 != ":" }
        guard digits.count <= 2, var hour = Int(digits) else { return nil }
        if let half = parts[.half] {
            guard (1...12).contains(hour) else { return nil }
            hour = hour % 12 + (half == "pm" ? 12 : 0)
        }
        return Self.padded("\(hour)") + clock.dropFirst(digits.count)
    }

    /// - Parameter zoneMilliseconds: nil for the zone of this machine.
    func dateText(now: Int64, zoneMilliseconds: Int64?) -> String? {
        var (seconds, today) = unsafe (time_t((now + (zoneMilliseconds ?? 0)) / 1000), tm())
        if zoneMilliseconds == nil { unsafe localtime_r(&seconds, &today) } else { unsafe gmtime_r(&seconds, &today) }
        if let month = parts[.month], let day = parts[.day], parts[.relativeDay] == nil {
            let year = unsafe today.tm_year + 1900
            return "\(parts[.year] ?? "\(year)")-\(Self.padded(month))-\(Self.padded(day))"
        }
        guard [Part.weekday, .year, .month, .day].allSatisfy({ parts[$0] == nil }),
            parts[.clock] != nil || parts[.relativeDay] != nil
        else { return nil }
        let shifted = unsafe timegm(&today) - (parts[.relativeDay] == "yesterday" ? 86_400 : 0)
        return String(WallTime(Int64(shifted) * 1000).description.prefix { $0 != "T" })
    }

    /// Returns false if the word is no part of a time, or repeats one.
    mutating func take(_ word: Substring) -> Bool {
        guard let first = word.first, word != "at" else { return true }
        if WallTime.isDigit(first) { return take(number: word) }
        if "+-".contains(first) { return set(.offset, word) }
        if word == "am" || word == "pm" { return set(.half, word) }
        if word == "today" || word == "yesterday" { return set(.relativeDay, word) }
        if word.count >= 3, Self.weekdays.contains(where: { $0.starts(with: word) }) { return set(.weekday, word) }
        if word.count >= 3, let index = Self.months.firstIndex(where: { $0.starts(with: word) }) {
            return set(.month, "\(index + 1)")
        }
        let name = word.prefix(while: \.isLetter)
        return set(.zone, name) && take(word.dropFirst(name.count))
    }

    private mutating func take(number word: Substring) -> Bool {
        let clock = word.prefix { WallTime.isDigit($0) || ":.,".contains($0) }
        if case let rest = word.dropFirst(clock.count), clock.contains(":") || rest == "am" || rest == "pm" {
            return set(.clock, clock) && take(rest)
        }
        if word.allSatisfy(WallTime.isDigit) {
            return word.count == 4 ? set(.year, word) : word.count <= 2 && set(.day, word)
        }
        let date = word.prefix { $0 != "t" }
        let fields = date.split { "-/.".contains($0) }
        guard fields.count == 3, fields[0].count == 4, fields[1].count <= 2, fields[2].count <= 2 else { return false }
        return set(.year, fields[0]) && set(.month, fields[1]) && set(.day, fields[2])
            && take(word.dropFirst(date.count + 1))
    }

    private mutating func set(_ part: Part, _ text: Substring) -> Bool { parts.updateValue(text, forKey: part) == nil }

    private static func padded(_ digits: Substring) -> String { digits.count == 1 ? "0\(digits)" : "\(digits)" }
}
