// How the gateway makes one field of INFO from those of all members. docs/metrics.md shows these rules.

package enum FieldMerge: Equatable, Sendable {
    /// The value of the entry node.
    case own
    /// The sum of a counter on all members, also on those that are down or gone.
    case total
    case sum, greatest, least
    /// A sum, but 0 if a member has no limit.
    case limit
    /// `err` if a member has it.
    case worst
    /// Another merged field, with a unit.
    case size(of: String)
    case ratio(String, String)
    case percent(String, of: String, above: String? = nil)
    /// For lines of pairs: a `total` of each.
    case totals
    /// For lines of pairs: the greatest of each.
    case peaks
    /// For lines of pairs: the sum of each, but the greatest of a figure that holds for each shard.
    case sums
    case keyspace
    /// The field describes a state that the gateway hides.
    case omitted

    private static let exceptions: [String: FieldMerge] = [
        "used_memory_peak_perc": .percent("used_memory", of: "used_memory_peak"),
        "used_memory_dataset_perc": .percent("used_memory_dataset", of: "used_memory", above: "used_memory_startup"),
        "allocator_frag_ratio": .ratio("allocator_active", "allocator_allocated"),
        "allocator_rss_ratio": .ratio("allocator_resident", "allocator_active"),
        "rss_overhead_ratio": .ratio("used_memory_rss", "allocator_resident"),
        "mem_fragmentation_ratio": .ratio("used_memory_rss", "used_memory"),
        "maxmemory": .limit, "rdb_last_save_time": .least, "used_memory_lua": .greatest, "aof_enabled": .least,
        "archive_enabled": .least,
        "archive_error": .worst, "archive_last_gap": .worst,
        "cmdstat_": .totals, "errorstat_": .totals, "latency_percentiles_usec_": .peaks,
        "maintenance_slice_usec": .peaks, "memory_db": .sums,
    ]

    /// Switches, durations and shares, and the things of which each member has a copy.
    private static let greatestFields: Set<String> = [
        "client_recent_max_input_buffer", "client_recent_max_output_buffer", "active_defrag_running",
        "number_of_cached_scripts", "number_of_functions", "number_of_libraries", "rdb_bgsave_in_progress",
        "aof_rewrite_in_progress", "aof_rewrite_scheduled", "aof_pending_rewrite", "aof_rewrites_consecutive_failures",
        "pubsub_channels", "pubsub_patterns", "pubsubshard_channels", "tracking_total_prefixes", "current_fork_perc",
        "expired_stale_perc", "cold_values_enabled", "tier_reads_perc",
    ]

    package init(of metric: Metric, in section: MetricSection) {
        let name = metric.field?.description ?? ""
        let isDuration = [.seconds, .milliseconds, .microseconds].contains(metric.unit)
        self =
            if section.members == nil || name == "loading" || name == "async_loading" {
                .own
            } else if section === Metric.keyspace { .keyspace } else if let exception = Self.exceptions[name] {
                exception
            } else if name.hasPrefix("loading_") { .omitted } else if name.hasSuffix("_human") {
                .size(of: String(name.dropLast("_human".count)))
            } else if name.hasSuffix("_status") { .worst } else if metric.kind == .text {
                .own
            } else if metric.kind == .counter { .total } else if isDuration || Self.greatestFields.contains(name) {
                .greatest
            } else { .sum }
    }

    /// A word or two for the reference.
    package var summary: String {
        switch self {
        case .own: "entry node"
        case .total, .totals: "total"
        case .sum, .sums, .keyspace: "sum"
        case .greatest, .peaks: "greatest"
        case .least: "least"
        case .limit: "sum, or 0 if one is 0"
        case .worst: "worst"
        case .size, .ratio, .percent: "from the sums"
        case .omitted: "absent"
        }
    }
}

extension MetricSection {
    package enum Members: String, Sendable {
        case all = "all nodes"
        case primaries = "the primaries"
    }

    /// The members whose gauges the gateway merges; nil if the section describes the entry node.
    package var members: Members? {
        switch title {
        case "Memory", "Persistence", "Archive", "Coldvalues", "Keyspace": .primaries
        case "Clients", "Stats", "Commandstats", "Errorstats", "Latencystats", "Gateway": .all
        default: nil
        }
    }
}
