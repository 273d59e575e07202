// The metrics of a standby.

internal import ApusServer

extension Metric {
    static let standby = MetricSection("Standby") {
        text(
            "standby_role",
            "`waiting`, `copying`, `following`, `yielding`, `promoting` or `superseded`. With `none`, clients may write, and the other fields are absent."
        ) { $0.standby?.role ?? "none" }
        gauge("standby_status", "`ok` or 1, unless the standby cannot follow its source.") {
            $0.standby.map { MetricValue.status(isOK: $0.failure == nil) }
        }.exported(as: "apus_standby_status")
        text("standby_source", "The URL of the archive that it follows.") { $0.standby?.source }
        gauge(
            "standby_lag_ms",
            in: .milliseconds,
            "The age of the moment of the source that the data show, including `standby-delay`."
        ) {
            $0.standby?.lagMilliseconds
        }.exported(as: "apus_standby_lag_seconds")
        gauge("standby_applied_time", in: .milliseconds, "That moment, as a Unix time.") { $0.standby?.appliedTime }
            .exported(as: "apus_standby_applied_timestamp_seconds")
        gauge("standby_copies", "How often the standby has begun to copy all data.") { $0.standby?.copyCount }
            .exported(as: "apus_standby_copies")
        text("standby_error", "Why it cannot follow.") { $0.standby?.failure }
    }
}
