// The metrics of the archive.

internal import ApusArchiveRules

extension Metric {
    static let archive = MetricSection("Archive") {
        gauge("archive_enabled", "1 if `archive-url` is set. Otherwise the other fields are absent.") {
            $0.archive != nil
        }.exported(as: "apus_archive_enabled")
        gauge(
            "archive_status",
            "`ok` or 1 if a recent time of all slots can be restored. Otherwise `starting` or `err`, and 0."
        ) {
            $0.archive.map {
                $0.health == .starting ? .state("starting", isGood: false) : MetricValue.status(isOK: $0.health == .ok)
            }
        }.exported(as: "apus_archive_status")
        gauge(
            "archive_age_ms",
            in: .milliseconds,
            "The age of the newest time at which this primary's shard can be restored, or all shards if one is stalled."
        ) { $0.archive?.ageMilliseconds }.exported(as: "apus_archive_age_seconds")
        gauge("archive_pending", "1 until this node has uploaded all log of the slots that it had.") {
            $0.archive?.isPending
        }.exported(as: "apus_archive_pending")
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
