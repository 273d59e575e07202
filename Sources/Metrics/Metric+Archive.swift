// The metrics of the archive.

internal import ApusArchiver

extension Metric {
    static let archive = MetricSection("Archive") {
        gauge("archive_enabled", "1 if `archive-url` is set. Otherwise the other fields are absent.") {
            $0.archive != nil
        }.exported(as: "apus_archive_enabled")
        gauge("archive_status", "`err` or 0 while uploads fail or lag.") {
            $0.archive.map { MetricValue.status(isOK: !$0.isFailing) }
        }.exported(as: "apus_archive_status")
        gauge(
            "archive_age_ms",
            in: .milliseconds,
            "The age of the newest time at which this primary's shard can be restored."
        ) { $0.archive?.ageMilliseconds }.exported(as: "apus_archive_age_seconds")
        counter("archive_gaps", "The gaps that this node has caused or found.") { $0.archive?.gapCount }.exported(
            as: "apus_archive_gaps_total"
        )
        gauge("archive_spool_bytes", in: .bytes, "The log that waits on the local disk.") { $0.archive?.spoolByteCount }
            .exported(as: "apus_archive_spool_bytes")
        counter("archive_uploaded_bytes", in: .bytes, "The size of the uploaded objects.") {
            $0.archive?.uploadedByteCount
        }.exported(as: "apus_archive_uploaded_bytes_total")
        counter("archive_failed_uploads", "The attempts that have failed.") { $0.archive?.failedUploadCount }.exported(
            as: "apus_archive_failed_uploads_total"
        )
        counter("archive_bases", "The bases that were uploaded.") { $0.archive?.baseCount }.exported(
            as: "apus_archive_bases_total"
        )
        text("archive_error", "Why the last attempt has failed.") { $0.archive?.failure }
        text("archive_last_gap", "The cause of the last gap.") { $0.archive?.lastGap }
    }
}
