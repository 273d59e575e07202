// Copies the lines of the log to the system's log (`syslog-enabled`).

internal import ApusConfiguration
internal import CApusSystem

enum Syslog {
    /// The severity of debug messages in RFC 5424. Each higher level of the log has the next lower number.
    private static let debugSeverity: Int32 = 7

    static func open(_ configuration: Configuration) {
        unsafe apus_open_syslog(configuration.syslogName, configuration.syslogFacility.code)
    }

    static func write(_ line: LogLine) { unsafe apus_syslog(debugSeverity - Int32(line.level.rawValue), line.message) }
}
