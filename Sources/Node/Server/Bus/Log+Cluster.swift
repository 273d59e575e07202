// Converts the log levels of the cluster's state machine to those of the log.

internal import ApusCluster
internal import ApusSystem

extension Log.Level {
    init(_ level: LogLevel) {
        self =
            switch level {
            case .debug: .debug
            case .verbose: .verbose
            case .notice: .notice
            case .warning: .warning
            }
    }
}
