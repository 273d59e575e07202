// The metrics about memory.

internal import ApusConfiguration
internal import ApusEngine

extension Metric {
    static let memory = MetricSection("Memory", needs: [.partitions, .workers]) {
        gauge("used_memory", in: .bytes, "Keys, buffers and the base of the process.") { $0.memory.used }
            .exported(as: "redis_memory_used_bytes")
        text("used_memory_human", "The same with a unit.") { MetricValue.size($0.memory.used) }
        gauge("used_memory_rss", in: .bytes, "The resident memory of the process.") { $0.memory.resident }
            .exported(as: "redis_memory_used_rss_bytes")
        text("used_memory_rss_human", "The same with a unit.") { MetricValue.size($0.memory.resident) }
        gauge("used_memory_peak", in: .bytes, "The highest used memory that was reported.") { $0.memory.peak }
            .exported(as: "redis_memory_used_peak_bytes")
        text("used_memory_peak_human", "The same with a unit.") { MetricValue.size($0.memory.peak) }
        text("used_memory_peak_perc", "The used memory as a share of the peak.") {
            percent($0.memory.used, of: $0.memory.peak)
        }
        gauge("used_memory_overhead", in: .bytes, "The used memory that is not data.") { $0.memory.overhead }
            .exported(as: "redis_memory_used_overhead_bytes")
        gauge("used_memory_startup", in: .bytes, "The base of the process.") { $0.memory.startup }
            .exported(as: "redis_memory_used_startup_bytes")
        gauge("used_memory_dataset", in: .bytes, "The memory of keys and values.") { $0.memory.dataset }
            .exported(as: "redis_memory_used_dataset_bytes")
        text("used_memory_dataset_perc", "Its share of the used memory above the base.") {
            percent($0.memory.dataset, of: $0.memory.used - $0.memory.startup)
        }
        gauge("allocator_allocated", in: .bytes, "The allocated blocks.") { $0.memory.allocated }
            .exported(as: "redis_allocator_allocated_bytes")
        gauge("allocator_active", in: .bytes, "The pages that contain allocated blocks.") { $0.memory.active }
            .exported(as: "redis_allocator_active_bytes")
        gauge("allocator_resident", in: .bytes, "The resident pages of the allocators.") { $0.memory.allocatorResident }
            .exported(as: "redis_allocator_resident_bytes")
        gauge("total_system_memory", in: .bytes, "The memory of the machine.") { $0.memory.system }
            .exported(as: "redis_total_system_memory_bytes")
        text("total_system_memory_human", "The same with a unit.") { MetricValue.size($0.memory.system) }
        gauge("maxmemory", in: .bytes, "The limit of the used memory, or 0.") { $0.configuration.maxMemory }
            .exported(as: "redis_memory_max_bytes")
        text("maxmemory_human", "The same with a unit.") { MetricValue.size($0.configuration.maxMemory) }
        text("maxmemory_policy", "Which keys are evicted at the limit.") { $0.configuration.maxMemoryPolicy.rawValue }
        lines("memory_db", by: "number", "A database's memory, the part that cannot be evicted, and its limit or 0.") {
            for database in $0.databaseMemory {
                $1.line(database.number).with("used_bytes", database.usedBytes)
                    .with("unevictable_bytes", database.unevictableBytes).with("limit_per_shard", database.limit ?? 0)
            }
        }
        perDatabase("apus_db_memory_used_bytes", "The keys, values and tables of a database.") { $0.usedBytes }
        perDatabase("apus_db_memory_unevictable_bytes", "The part of a database that no policy may evict.") {
            $0.unevictableBytes
        }
        perDatabase("apus_db_memory_max_bytes", "The `database-maxmemory` of a database that has one.") { $0.limit }
        gauge("allocator_frag_ratio", "Active by allocated memory.") { ratio($0.memory.active, $0.memory.allocated) }
            .exported()
        gauge("allocator_frag_bytes", in: .bytes, "Active minus allocated memory.") {
            $0.memory.active - $0.memory.allocated
        }
        .exported()
        gauge("allocator_rss_ratio", "The allocators' resident by active memory.") {
            ratio($0.memory.allocatorResident, $0.memory.active)
        }
        .exported()
        gauge("allocator_rss_bytes", in: .bytes, "The allocators' resident minus active memory.") {
            $0.memory.allocatorResident - $0.memory.active
        }
        .exported()
        gauge("rss_overhead_ratio", "The resident memory of the process by that of the allocators.") {
            ratio($0.memory.resident, $0.memory.allocatorResident)
        }
        gauge("rss_overhead_bytes", in: .bytes, "The resident memory outside the allocators.") {
            $0.memory.resident - $0.memory.allocatorResident
        }
        gauge("mem_fragmentation_ratio", "Resident by used memory.") { ratio($0.memory.resident, $0.memory.used) }
            .exported()
        gauge("mem_fragmentation_bytes", in: .bytes, "Resident minus used memory.") {
            $0.memory.resident - $0.memory.used
        }
        .exported()
        gauge("mem_not_counted_for_evict", in: .bytes, "The used memory that `maxmemory` does not limit.") {
            $0.memory.notCountedForEviction
        }
        .exported(as: "redis_mem_not_counted_for_eviction_bytes")
        gauge("mem_replication_backlog", in: .bytes, "The memory of the backlog.") { $0.memory.backlog }
            .exported(as: "redis_mem_replication_backlog_bytes")
        gauge("mem_total_replication_buffers", in: .bytes, "All changes that are kept for replicas.") {
            $0.memory.backlog + $0.memory.slowReplicas
        }
        .exported(as: "redis_mem_total_replication_buffers_bytes")
        gauge("mem_clients_slaves", in: .bytes, "Changes that only slow replicas need.") { $0.memory.slowReplicas }
            .exported()
        gauge("mem_clients_normal", in: .bytes, "The buffers of clients.") { $0.memory.clients }.exported()
        gauge("mem_cluster_links", in: .bytes, "The send buffers of the cluster bus.") { $0.memory.busLinks }
            .exported(as: "redis_mem_cluster_links_bytes")
        gauge("mem_aof_buffer", in: .bytes, "Changes that wait for the append-only file.") {
            $0.memory.unwrittenChanges
        }
        .exported(as: "redis_mem_aof_buffer_bytes")
        text("mem_allocator", "The allocator of large blocks.") { _ in "jemalloc-5.3.0" }
        gauge("active_defrag_running", in: .percent, "The share of a worker's time that defragmentation uses.") {
            $0.greatest(\.defragmentationEffort)
        }
        .exported()
        gauge("lazyfree_pending_objects", "Removed values that wait to be freed.") { $0.partitions.garbageCount }
            .exported()
        counter("lazyfreed_objects", "Values that were freed in slices.") { $0.partitions.lazilyFreedCount }.exported()

        gauge("used_memory_lua", in: .bytes, "The memory of Lua for scripts.") { $0.sum(\.luaBytes.scripts) }
            .exported(as: "redis_memory_used_lua_bytes")
        gauge("used_memory_vm_eval", in: .bytes, "The memory of Lua for scripts.") { $0.sum(\.luaBytes.scripts) }
            .exported(as: "redis_memory_used_vm_eval_bytes")
        text("used_memory_lua_human", "The same with a unit.") { MetricValue.size($0.sum(\.luaBytes.scripts)) }
        gauge("used_memory_scripts_eval", in: .bytes, "The sources of cached scripts.") { $0.scripts.scriptByteCount }
            .exported(as: "redis_memory_used_scripts_eval_bytes")
        gauge("number_of_cached_scripts", "Scripts in the cache.") { $0.scripts.scriptCount }.exported()
        gauge("number_of_functions", "Registered functions.") { $0.scripts.functionCount }.exported()
        gauge("number_of_libraries", "Loaded libraries of functions.") { $0.scripts.libraryCount }.exported()
        gauge("used_memory_vm_functions", in: .bytes, "The memory of Lua for functions.") {
            $0.sum(\.luaBytes.functions)
        }
        .exported(as: "redis_memory_used_vm_functions_bytes")
        gauge("used_memory_vm_total", in: .bytes, "All memory of Lua.") { $0.luaByteCount }
            .exported(as: "redis_memory_used_vm_total")
        text("used_memory_vm_total_human", "The same with a unit.") { MetricValue.size($0.luaByteCount) }
        gauge("used_memory_functions", in: .bytes, "The sources of libraries.") { $0.scripts.libraryByteCount }
            .exported(as: "redis_memory_used_functions_bytes")
        gauge("used_memory_scripts", in: .bytes, "The sources of scripts and libraries.") { $0.sourceByteCount }
            .exported(as: "redis_memory_used_scripts_bytes")
        text("used_memory_scripts_human", "The same with a unit.") { MetricValue.size($0.sourceByteCount) }

        series("redis_config_maxmemory", in: .bytes, help: "The directive `maxmemory`.") { $0.configuration.maxMemory }
    }

    private static func perDatabase(_ name: String, _ help: String, read: @escaping @Sendable (DatabaseMemory) -> Int?)
        -> Metric
    {
        family(name, in: .bytes, by: ["db"], help: help) { reading in
            reading.databaseMemory.compactMap { database in
                read(database).map { MetricSample("db\(database.number)", value: $0) }
            }
        }
    }

    private static func ratio(_ part: Int, _ whole: Int) -> Double { Double(part) / Double(max(1, whole)) }
    private static func percent(_ part: Int, of whole: Int) -> MetricValue { .percent(ratio(part, whole) * 100) }
}

extension NodeReading {
    fileprivate var luaByteCount: Int { sum { $0.luaBytes.scripts + $0.luaBytes.functions } }
    fileprivate var sourceByteCount: Int { scripts.scriptByteCount + scripts.libraryByteCount }
}
