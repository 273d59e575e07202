// The metrics of packed values and of the tier.

internal import ApusColdValues
internal import ApusEngine
internal import ApusKeyspace
internal import ApusServer

extension Metric {
    static let coldValues = MetricSection("Coldvalues", needs: [.partitions, .workers]) {
        gauge("cold_values_enabled", "1 if values can be packed or tiered. Otherwise the other fields are absent.") {
            $0.cold != nil
        }.exported(as: "apus_cold_values_enabled")
        gauge("hot_bytes", in: .bytes, "The memory of all keys, and of the values that are not cold.") { reading in
            reading.cold.map { max(0, reading.memory.dataset - $0.packed.residentBytes - $0.tiered.residentBytes) }
        }.exported(as: "apus_hot_bytes")
        gauge("packed_values", "The values that are compressed in memory.") { $0.cold?.packed.valueCount }.exported(
            as: "apus_packed_values"
        )
        gauge("packed_bytes", in: .bytes, "The memory of the packed values.") { $0.cold?.packed.residentBytes }
            .exported(as: "apus_packed_bytes")
        gauge("packed_plain_bytes", in: .bytes, "The memory that the packed values would need if they were hot.") {
            $0.cold?.packed.plainBytes
        }.exported(as: "apus_packed_plain_bytes")
        gauge("packing_dictionaries", "The dictionaries that are in use.") { $0.cold?.dictionaryCount }
        gauge("tiered_values", "The values in `tier-dir`.") { $0.cold?.tiered.valueCount }.exported(
            as: "apus_tiered_values"
        )
        gauge("tiered_bytes", in: .bytes, "The used space in `tier-dir`, with removed values until their compaction.") {
            $0.cold?.tierBytes
        }.exported(as: "apus_tiered_bytes")
        gauge("tiered_plain_bytes", in: .bytes, "The memory that the tiered values would need if they were hot.") {
            $0.cold?.tiered.plainBytes
        }.exported(as: "apus_tiered_plain_bytes")
        gauge("tier_limit_bytes", in: .bytes, "`tier-size`, or less while the disk is full.") { $0.cold?.tierByteLimit }
            .exported(as: "apus_tier_limit_bytes")
        gauge("cold_saved_bytes", in: .bytes, "The further memory that the node would need if all values were hot.") {
            $0.cold?.savedBytes
        }
        gauge(
            "cold_room_bytes",
            in: .bytes,
            "An estimate of the further values that fit because values can become cold."
        ) { reading in
            reading.cold.map { _ in reading.core.memory.coldRoom }
        }.exported(as: "apus_cold_room_bytes")
        gauge("never_cold_bytes", in: .bytes, "An estimate of the values that cannot become cold, without their keys.")
        { $0.neverCold?.total }.exported(as: "apus_never_cold_bytes")
        gauge("never_cold_small_bytes", in: .bytes, "The part in values that are too small.") { $0.neverCold?.tooSmall }
            .exported(as: "apus_never_cold_small_bytes")
        gauge("never_cold_large_bytes", in: .bytes, "The part in values that are too large.") { $0.neverCold?.tooLarge }
            .exported(as: "apus_never_cold_large_bytes")
        gauge("never_cold_type_bytes", in: .bytes, "The part in values whose type stays hot.") { $0.neverCold?.byType }
            .exported(as: "apus_never_cold_type_bytes")
        counter("tier_reads", "The values that commands have needed from the disk.") { $0.tierReadCount }.exported(
            as: "apus_tier_reads_total"
        )
        gauge(
            "tier_reads_perc",
            "`tier_reads` for each hundred `keyspace_hits`. A write that needs the former value counts, too."
        ) { reading in
            reading.tierReadCount.map {
                MetricValue.decimal(100 * Double($0) / Double(max(1, $0, Int(reading.sum(\.hits)))), places: 2)
            }
        }
        counter(
            "tier_blocking_reads",
            "The reads for which a worker has stopped, because no command had declared the key."
        ) { $0.cold?.counters.blockingReadCount }.exported(as: "apus_tier_blocking_reads_total")
        counter("tier_read_bytes", in: .bytes, "The bytes that were read, also for snapshots and compactions.") {
            $0.cold?.counters.readBytes
        }.exported(as: "apus_tier_read_bytes_total")
        counter("tier_written_bytes", in: .bytes, "The bytes that were written, also by compactions.") {
            $0.cold?.counters.writtenBytes
        }.exported(as: "apus_tier_written_bytes_total")
        counter("tier_errors", "Failed reads and writes, and wrong checksums.") { $0.cold?.counters.errorCount }
            .exported(as: "apus_tier_errors_total")
        gauge("tier_status", "`err` or 0 while the tier takes no values because of an error.") {
            $0.cold.map { MetricValue.status(isOK: $0.tierFailure == nil) }
        }.exported(as: "apus_tier_status")
    }
}

extension NodeReading {
    fileprivate var cold: ColdStorage? { node.coldStorage.isInUse ? node.coldStorage : nil }
    fileprivate var neverCold: NeverColdBytes? { cold.map { _ in partitions.neverCold } }
    fileprivate var tierReadCount: Int? { cold.map { $0.counters.fetchCount + $0.counters.blockingReadCount } }
}
