// The values of directives about the log and about the process in the operating system.

public enum LogFormat: String, Choice {
    case legacy, logfmt, json
}

public enum LogTimeFormat: String, Choice {
    case legacy, iso8601, milliseconds
}

public enum SyslogFacility: String, Choice {
    case user, local0, local1, local2, local3, local4, local5, local6, local7

    /// The facility's number, from RFC 5424, table 1.
    public var code: Int32 { Int32(rawValue.suffix(1)).map { 16 + $0 } ?? 1 }
}

/// The service manager that has started the process.
public enum Supervision: String, Choice {
    case upstart, systemd, auto, no
}

public enum OOMScoreMode: String, Choice {
    case no, yes, relative, absolute
}

extension Kind where Value == OOMScoreMode {
    /// `relative` is another word for `yes`.
    static var oomScoreMode: Kind {
        let words = Kind.choice
        return Kind(
            { text throws(Refusal) in
                let mode = try words.read([text], .no)
                return mode == .relative ? .yes : mode
            },
            show: words.show
        )
    }
}
