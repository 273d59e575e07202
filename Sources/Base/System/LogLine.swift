// Formats a line of the log as `log-format` and `log-timestamp-format` ask. The formats are those of Valkey 9.1.

internal import ApusConfiguration
internal import ApusProtocol
internal import Glibc

struct LogLine {
    /// M for a primary, S for a replica.
    let role: Character
    let level: Log.Level
    let message: String
    let unixMilliseconds = Clock.unixMilliseconds()

    func text(_ format: LogFormat, _ timeFormat: LogTimeFormat) -> String {
        let (time, roleName) = (timestamp(timeFormat), role == "M" ? "primary" : "replica")
        switch format {
        case .legacy: return "\(getpid()):\(role) \(time) \(mark) \(message.inOneLine)"
        case .logfmt:
            return #"pid=\#(getpid()) role=\#(roleName) timestamp="\#(time)" level=\#(levelName) "#
                + #"message="\#(messageForLogfmt)""#
        case .json:
            return #"{"pid":\#(getpid()),"role":"\#(roleName)","timestamp":"\#(time)","level":"\#(levelName)","#
                + #""message":"\#(messageForJSON)"}"#
        }
    }

    private var mark: String { [".", "-", "*", "#"][level.rawValue] }
    private var levelName: String { ["debug", "info", "notice", "warning"][level.rawValue] }

    private var messageForLogfmt: String {
        message.unicodeScalars.map { scalar -> String in
            switch scalar {
            case "\"": "'"
            case "\r", "\n": " "
            default: String(scalar)
            }
        }.joined()
    }

    private var messageForJSON: String {
        message.unicodeScalars.map { scalar -> String in
            if scalar == "\"" || scalar == "\\" { return "\\" + String(scalar) }
            guard scalar.value < 32 else { return String(scalar) }
            return "\\u" + UInt16(scalar.value).hexText
        }.joined()
    }

    private static let months = ["Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec"]

    private func timestamp(_ format: LogTimeFormat) -> String {
        if format == .milliseconds { return "\(unixMilliseconds)" }
        var (seconds, parts) = unsafe (Int(unixMilliseconds / 1000), tm())
        unsafe localtime_r(&seconds, &parts)
        let clock = unsafe [parts.tm_hour, parts.tm_min, parts.tm_sec].map { padded(Int($0), 2) }
        let time = clock.joined(separator: ":") + "." + padded(Int(unixMilliseconds % 1000), 3)
        let (year, month, day) = unsafe (parts.tm_year + 1900, Int(parts.tm_mon), padded(Int(parts.tm_mday), 2))
        if format == .legacy { return "\(day) \(Self.months[month]) \(year) \(time)" }
        let minutes = unsafe parts.tm_gmtoff / 60
        let zone = "\(minutes < 0 ? "-" : "+")\(padded(abs(minutes) / 60, 2)):\(padded(abs(minutes) % 60, 2))"
        return "\(year)-\(padded(month + 1, 2))-\(day)T\(time)\(zone)"
    }
}

extension String {
    /// The text with spaces in place of its line ends, so that it cannot forge a line of the log or of INFO.
    package var inOneLine: String {
        func isEnd(_ byte: UInt8) -> Bool { byte == UInt8(ascii: "\r") || byte == UInt8(ascii: "\n") }
        let bytes = utf8.span
        guard bytes.indices.contains(where: { isEnd(bytes[$0]) }) else { return self }
        return String(decoding: utf8.map { isEnd($0) ? UInt8(ascii: " ") : $0 }, as: UTF8.self)
    }
}
