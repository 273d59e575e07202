// Converts the log levels of redis.conf to those of the log.

internal import ApusConfiguration

extension Log.Level {
    init(_ level: LogLevel) {
        self =
            switch level {
            case .debug: .debug
            case .verbose: .verbose
            case .notice: .notice
            case .warning: .warning
            case .nothing: .nothing
            }
    }
}
