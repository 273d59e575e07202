// The metrics about saving, loading and the append-only file.

internal import ApusEngine
internal import ApusServer
internal import ApusStorage
internal import ApusSystem
internal import Synchronization

extension Metric {
    static let persistence = MetricSection("Persistence") {
        gauge("loading", "1 while data are loaded, and commands are refused.") { $0.node.storage.isLoading }
            .exported(as: "redis_loading_dump_file")
        gauge("async_loading", "1 while data are loaded beside the present ones.") { $0.node.storage.isStaging }
            .exported()
        gauge("rdb_changes_since_last_save", "Changes that the last save lacks.") {
            $0.core.changeCount - $0.saving.savedChangeCount
        }
        .exported()
        gauge(
            "last_change_time_ms",
            in: .milliseconds,
            "The Unix time of the last change of the data, or of the start."
        ) {
            $0.core.lastChangeTime(at: Clock.unixMilliseconds())
        }
        gauge("rdb_bgsave_in_progress", "1 during a snapshot for a file or for replicas.") { $0.isSaving }.exported()
        gauge("rdb_last_save_time", in: .seconds, "The Unix time of the last save.") { $0.saving.lastSaveDate }
            .exported(as: "redis_rdb_last_save_timestamp_seconds")
        gauge("rdb_last_bgsave_status", "`ok` (1), or `err` (0) if the last save failed.") {
            MetricValue.status(isOK: !$0.saving.hasFailed)
        }
        .exported()
        gauge("rdb_last_bgsave_time_sec", in: .seconds, "The duration of the last save, or -1.") {
            wholeSeconds($0.saving.lastDuration)
        }
        .exported(as: "redis_rdb_last_bgsave_duration_seconds")
        gauge("rdb_current_bgsave_time_sec", in: .seconds, "The duration of the running save, or -1.") {
            $0.seconds(since: $0.saving.startTime)
        }
        .exported(as: "redis_rdb_current_bgsave_duration_seconds")
        counter("rdb_saves", "Saves.") { $0.saving.saveCount }.exported(as: "redis_rdb_saves_total")
        gauge("rdb_last_load_keys_expired", "Expired keys that the last loading skipped.") {
            $0.lastLoading.keys.expiredCount
        }
        .exported(as: "redis_rdb_last_load_expired_keys")
        gauge("rdb_last_load_keys_loaded", "Keys of the last loading.") { $0.lastLoading.keys.keyCount }
            .exported(as: "redis_rdb_last_load_loaded_keys")

        gauge("aof_enabled", "1 if the append-only file is on.") { $0.appendOnly.isOn }.exported()
        gauge("aof_rewrite_in_progress", "1 during a rewrite.") { $0.isRewriting }.exported()
        gauge("aof_rewrite_scheduled", "1 if a rewrite waits for a save.") { $0.isRewriteWaiting }.exported()
        gauge("aof_last_rewrite_time_sec", in: .seconds, "The duration of the last rewrite, or -1.") {
            wholeSeconds($0.appendOnly.lastRewriteDuration)
        }
        .exported(as: "redis_aof_last_rewrite_duration_seconds")
        gauge("aof_current_rewrite_time_sec", in: .seconds, "The duration of the running rewrite, or -1.") {
            $0.seconds(since: $0.appendOnly.rewriteStart)
        }
        .exported(as: "redis_aof_current_rewrite_duration_seconds")
        gauge("aof_last_bgrewrite_status", "`ok` (1), or `err` (0) if the last rewrite failed.") {
            MetricValue.status(isOK: !$0.appendOnly.hasRewriteFailed)
        }
        .exported()
        counter("aof_rewrites", "Rewrites.") { $0.appendOnly.rewriteCount }.exported(as: "apus_aof_rewrites_total")
        gauge("aof_last_write_status", "`ok` (1), or `err` (0) if the last write failed.") {
            MetricValue.status(isOK: $0.appendOnly.writeError == nil)
        }
        .exported()
        gauge("aof_rewrites_consecutive_failures", "Failed rewrites in a row.") { $0.appendOnly.failureCount }

        gauge("snapshot_waiting_bytes", in: .bytes, "Copies of keys that wait to be encoded.") {
            $0.core.snapshotByteCount
        }
        .exported(as: "apus_snapshot_waiting_bytes")
        counter("snapshots_given_up", "Snapshots that were given up.") {
            $0.node.storage.givenUpSnapshots.load(ordering: .relaxed)
        }
        .exported(as: "apus_snapshots_given_up_total")
        gauge("current_cow_peak", in: .bytes, "The peak of the running snapshot's copies.") {
            max($0.core.snapshotByteCount, $0.saveProgress.peakByteCount)
        }
        gauge("current_cow_size", in: .bytes, "The running snapshot's copies.") { $0.core.snapshotByteCount }
        gauge("current_cow_size_age", "Always 0.") { _ in 0 }
        gauge("current_fork_perc", in: .percent, "The progress of the running snapshot.") { $0.saveProgress.percent }
        gauge("current_save_keys_processed", "Keys that it has written.") { $0.saveProgress.writtenKeyCount }
        gauge("current_save_keys_total", "Keys that it must write.") { $0.saveProgress.keyCount }
        gauge("rdb_last_cow_size", in: .bytes, "The peak of the last save's copies.") {
            $0.saveProgress.lastDumpByteCount
        }
        .exported(as: "redis_rdb_last_cow_size_bytes")
        gauge("aof_last_cow_size", in: .bytes, "The peak of the last rewrite's copies.") {
            $0.saveProgress.lastBaseByteCount
        }
        .exported(as: "redis_aof_last_cow_size_bytes")
        gauge("module_fork_in_progress", "Always 0.") { _ in 0 }.exported()
        gauge("module_fork_last_cow_size", "Always 0.") { _ in 0 }.exported()

        gauge("loading_start_time", in: .seconds, "While loading, the Unix time of its start.") {
            $0.runningLoading.map { Clock.unixMilliseconds(ofSteady: $0.startTime) / 1000 }
        }
        gauge("loading_total_bytes", in: .bytes, "While loading, the size of the files.") {
            $0.runningLoading?.totalBytes
        }
        gauge("loading_rdb_used_mem", in: .bytes, "While loading, the memory that the file's writer used.") {
            $0.runningLoading?.usedMemory
        }
        gauge("loading_loaded_bytes", in: .bytes, "While loading, the part that was read.") {
            $0.runningLoading?.loadedBytes
        }
        gauge("loading_loaded_perc", in: .percent, "While loading, the progress.") { $0.runningLoading?.percent }
        gauge("loading_eta_seconds", in: .seconds, "While loading, the estimated time left.") {
            $0.runningLoading?.secondsLeft(at: $0.now)
        }

        gauge("aof_current_size", in: .bytes, "The size of the append-only file, if it is on.") { $0.activeFile?.size }
            .exported(as: "redis_aof_current_size_bytes")
        gauge("aof_base_size", in: .bytes, "The file's size after the last rewrite.") { $0.activeFile?.baseSize }
            .exported(as: "redis_aof_base_size_bytes")
        gauge("aof_pending_rewrite", "1 if a rewrite is scheduled.") { $0.activeFile?.isRewriteScheduled }.exported()
        gauge("aof_buffer_length", in: .bytes, "Changes that wait to be written.") {
            $0.appendOnly.isOn ? $0.node.storage.appendOnlyFile.bufferedByteCount : nil
        }
        .exported()
        gauge("aof_pending_bio_fsync", "1 while the file is synced.") { $0.activeFile?.isSyncing }.exported()
        counter("aof_delayed_fsync", "Slow syncs of the file.") { $0.activeFile?.slowSyncCount }.exported()
    }

    private static func wholeSeconds(_ milliseconds: Int64?) -> Int64 { milliseconds.map { $0 / 1000 } ?? -1 }
}

extension NodeReading {
    fileprivate var isSaving: Bool { saving.startTime != nil || node.replication.isSendingSnapshot }
    fileprivate var isRewriting: Bool { appendOnly.rewriteStart != nil || rewritesSoon && !isSaving }
    fileprivate var isRewriteWaiting: Bool { appendOnly.isRewriteScheduled || rewritesSoon && isSaving }
    fileprivate var activeFile: AppendOnlyStatus? { appendOnly.isOn ? appendOnly : nil }
    fileprivate var runningLoading: LoadingStatus? {
        node.storage.isLoading || node.storage.isStaging ? lastLoading : nil
    }

    /// An append-only file that was just switched on is rewritten at the next tick, or after the running save.
    private var rewritesSoon: Bool { appendOnly.needsFirstBase && now >= appendOnly.nextAutomaticRewrite }
}
