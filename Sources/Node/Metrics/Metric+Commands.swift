// The metrics of each command, error code and database.

internal import ApusCommands
internal import ApusConfiguration
internal import ApusEngine
internal import ApusKeyspace
internal import ApusProtocol

extension Metric {
    static let commands = MetricSection("Commandstats", isDefault: false, needs: .commands) {
        lines("cmdstat_", by: "command", "A command's calls, their time, its refusals and its failures.") {
            reading,
            lines in
            for command in reading.commands {
                let (counts, microseconds) = (command.counts, command.microseconds)
                lines.line(command.name).with("calls", counts.calls).with("usec", Int64(microseconds))
                    .with("usec_per_call", counts.calls > 0 ? microseconds / Double(counts.calls) : 0)
                    .with("rejected_calls", counts.refused).with("failed_calls", counts.failed)
            }
        }

        perCommand("redis_commands_total", "Calls of a command.") { $0.counts.calls }
        perCommand("redis_commands_duration_seconds_total", in: .microseconds, "The time of a command's calls.") {
            Int64($0.microseconds)
        }
        perCommand("redis_commands_rejected_calls_total", "Calls that were refused before they ran.") {
            $0.counts.refused
        }
        perCommand("redis_commands_failed_calls_total", "Calls that ran and replied with an error.") {
            $0.counts.failed
        }
    }

    static let errors = MetricSection("Errorstats", needs: .statistics) {
        lines("errorstat_", by: "code", "The error replies with a code.") {
            for (code, count) in $0.errorCounts(keepingBytes: $0.followsRedis88) { $1.line(code).with("count", count) }
        }

        family("redis_errors_total", .counter, by: ["err"], help: "The error replies with a code.") {
            $0.errorCounts(keepingBytes: false).map { MetricSample($0.key.text, value: $0.value) }
        }
    }

    static let latencies = MetricSection("Latencystats", isDefault: false, needs: .histograms) {
        lines("latency_percentiles_usec_", by: "command", "Percentiles of a command's time in microseconds.") {
            reading,
            lines in
            for command in reading.commands where command.durations != nil {
                reading.writePercentiles(of: command.durations, to: lines.line(command.name))
            }
        }

        distribution("redis_commands_latencies_usec", .histogram, "A command's times, in powers of two.") {
            durations,
            reading in
            bucketBounds.map { ($0, Double(durations.count(upTo: $0 * reading.core.ticks.perMicrosecond))) }
        }
        distribution("redis_latency_percentiles_usec", .summary, "A command's percentiles. `quantile` is in percent.") {
            durations,
            reading in
            Set(reading.configuration.latencyPercentiles).sorted().map { ($0, reading.percentile($0, of: durations)) }
        }
        requestDurations
        requestParts
    }

    static let hotKeys = MetricSection("Hotkeys", isDefault: false) {
        gauge("hotkeys_last_window_samples", "The accesses that the last window has sampled.") {
            $0.hotKeys.sampleCount
        }
        gauge("hotkeys_last_window_duration_ms", in: .milliseconds, "Its length.") { $0.hotKeys.milliseconds }
        text("hotkeys-tracking-active", "Whether the profile of HOTKEYS START is running; absent without a profile.") {
            $0.core.keyProfiler.isActive(at: $0.now)
        }
    }

    static let keySizes = MetricSection("Keysizes", isDefault: false, needs: [.partitions, .keySizes]) {
        lines("db", by: "histogram", "A database's values of one type by size, in powers of two; estimated if many.") {
            reading,
            lines in
            for (database, type, bins) in reading.core.keySizes.total.histograms {
                guard let name = sizeNames[type] else { continue }
                let line = lines.line("\(database)_distrib_\(name)")
                for bin in bins { line.add(named: sizeText(bin.leastSize), bin.count) }
            }
        }
    }

    private static let sizeNames: [ValueType: String] = [
        .string: "strings_sizes", .list: "lists_items", .set: "sets_items", .sortedSet: "zsets_items",
        .hash: "hashes_items",
    ]

    /// Returns 0 or a power of two as a text such as `512` or `4K`.
    private static func sizeText(_ size: Int) -> String {
        let scale = size == 0 ? 0 : size.trailingZeroBitCount / 10
        return "\(size >> (10 * scale))" + ["", "K", "M", "G", "T", "P", "E"][scale]
    }

    static let keyspace = MetricSection("Keyspace", needs: .partitions) {
        lines("db", by: "number", "A database's keys, those with an expiry, their mean TTL, and hashes with expiries.")
        {
            reading,
            lines in
            let volatileCollections: StaticString = reading.followsRedis88 ? "subexpiry" : "keys_with_volatile_items"
            for (index, database) in reading.databases {
                lines.line(index).with("keys", database.keyCount).with("expires", database.volatileCount)
                    .with("avg_ttl", database.averageTTLMilliseconds).with(
                        volatileCollections,
                        database.volatileCollectionCount
                    )
            }
        }

        perDatabase("redis_db_keys", "The keys of a database.") { Int64($0.keyCount) }
        perDatabase("redis_db_keys_expiring", "The keys with an expiry.") { Int64($0.volatileCount) }
        perDatabase("redis_db_avg_ttl_seconds", in: .milliseconds, "The estimated mean TTL.") {
            $0.averageTTLMilliseconds
        }
    }

    /// From a microsecond to eight seconds.
    private static let bucketBounds = (0...23).map { Double(1 << $0) }

    private static func perCommand(
        _ name: String,
        in unit: Unit? = nil,
        _ help: String,
        read: @escaping @Sendable (CommandFigures) -> Int64
    ) -> Metric {
        family(name, .counter, in: unit, by: ["cmd"], help: help) {
            $0.commands.map { MetricSample($0.name, value: read($0)) }
        }
    }

    private static func distribution(
        _ name: String,
        _ kind: Kind,
        _ help: String,
        points: @escaping @Sendable (LatencyDistribution, NodeReading) -> [(position: Double, value: Double)]
    ) -> Metric {
        family(name, kind, in: .microseconds, by: ["cmd"], help: help) { reading in
            reading.commands.compactMap { command in
                guard let times = command.durations else { return nil }
                let (sum, count) = (command.microseconds.rounded(.down), times.total)
                let value = MetricValue.distribution(.init(points: points(times, reading), sum: sum, count: count))
                return MetricSample(command.name, value: value)
            }
        }
    }

    /// The first database is always reported, so that an empty node shows 0 and not a gap.
    private static func perDatabase(
        _ name: String,
        in unit: Unit? = nil,
        _ help: String,
        read: @escaping @Sendable (PartitionFigures.Database) -> Int64
    ) -> Metric {
        family(name, in: unit, by: ["db"], help: help) { reading in
            let first = reading.partitions.databases[0] == nil ? [MetricSample("db0", value: 0)] : []
            return first + reading.databases.map { MetricSample("db\($0.key)", value: read($0.value)) }
        }
    }
}

/// The calls of one command on all workers.
struct CommandFigures {
    let name: String
    let counts: CommandStatistics.Counts
    let microseconds: Double
    /// Nil if no time was recorded, or if the reading has no histograms.
    let durations: LatencyDistribution?

    /// The commands that were called or refused.
    static func all(in reading: NodeReading) -> [CommandFigures] {
        let commands = reading.core.table.all
        // A visit of all commands would take a tenth of INFO's time. The index is usually the position in the table.
        let used = reading.statistics.commands.compactMap { usage in
            let index = usage.index
            let isInPlace = index < commands.count && commands[index].index == index
            return (isInPlace ? index : commands.firstIndex { $0.index == index }).map { (position: $0, usage: usage) }
        }
        return used.sorted { $0.position < $1.position }.map { position, usage in
            CommandFigures(
                name: commands[position].name,
                counts: usage.counts,
                microseconds: reading.core.ticks.microseconds(usage.counts.ticks),
                durations: usage.durations
            )
        }
    }
}

extension NodeReading {
    /// Writes the `latency-tracking-info-percentiles` in microseconds.
    func writePercentiles(of durations: LatencyDistribution?, to line: InfoPairs) {
        for (percent, name) in zip(configuration.latencyPercentiles, percentileNames) {
            line.add(percentile: name, percentile(percent, of: durations))
        }
    }

    fileprivate func percentile(_ percent: Double, of durations: LatencyDistribution?) -> Double {
        (durations?.percentile(percent) ?? 0) / core.ticks.perMicrosecond
    }

    fileprivate var databases: [(key: Int, value: PartitionFigures.Database)] {
        partitions.databases.sorted { $0.key < $1.key }
    }

    /// - Parameter keepingBytes: whether a code may be invalid UTF-8.
    fileprivate func errorCounts(keepingBytes: Bool) -> [(key: [UInt8], value: Int64)] {
        // A script chooses the name of its error.
        func harmless(_ name: [UInt8]) -> [UInt8] {
            let bytes = name.map { $0 < 32 || "#:".utf8.contains($0) ? UInt8(ascii: "_") : $0 }
            return keepingBytes ? bytes : Array(bytes.text.utf8)
        }
        return Dictionary(statistics.errors.map { (harmless($0.key), $0.value) }, uniquingKeysWith: +)
            .sorted { $0.key.lexicographicallyPrecedes($1.key) }
    }
}
