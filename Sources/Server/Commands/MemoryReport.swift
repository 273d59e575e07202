// Reports the memory usage of the process, with statistics of jemalloc, the kernel and the partitions.

internal import ApusCommands
internal import ApusEngine
internal import ApusKeyspace
internal import ApusProtocol
internal import CApusSystem
internal import Glibc
internal import Synchronization

/// A snapshot of the memory usage in bytes.
struct MemoryReport {
    /// Keyspaces, clients, the change log, the AOF buffer, and what the process needed at its start.
    let used: Int
    let resident: Int
    let peak: Int
    let startup: Int
    let allocated: Int
    let active: Int
    let allocatorResident: Int
    let clients: Int
    /// The buffered replication stream: the backlog, and the older changes that are only kept for slow replicas.
    let (backlog, slowReplicas): (Int, Int)
    /// Changes that have not been written to the append-only file yet.
    let unwrittenChanges: Int
    /// Packets that wait to be sent on the cluster bus.
    let busLinks: Int
    /// Entries, values and tables of all partitions.
    let keyspace: Int
    let tables: Int
    let system: Int

    /// The part of `used` that is not data: buffers of clients, tables, changes that wait to be sent or written, and
    /// what the process needed at its start.
    var overhead: Int { startup + clients + tables + notCountedForEviction }
    /// The part of `used` that `maxmemory` does not limit.
    var notCountedForEviction: Int { backlog + slowReplicas + unwrittenChanges }
    var dataset: Int { max(0, used - overhead) }

    /// - Parameter call: a call that has locked all partitions.
    init(_ call: Call) {
        let (keyspaces, budget) = (call.keyspaces, call.executor.core.memory)
        apus_refresh_allocator_statistics()
        // Partitions also map memory directly from the kernel, which is added to jemalloc's statistics here. The unused
        // part of this memory counts as resident. Gaps between used blocks also count as active.
        var (mapped, unused, free) = (0, 0, 0)
        func add(_ keyspace: Keyspace) {
            mapped += keyspace.mappedBytes
            unused += keyspace.unusedChunkBytes
            free += keyspace.freeChunkBytes
        }
        keyspaces.forEach(add)
        call.executor.core.forEachIdleWorkspace(add)
        allocated = unsafe Int(apus_allocator_statistic("stats.allocated")) + mapped
        active = unsafe Int(apus_allocator_statistic("stats.active")) + mapped + unused - free
        allocatorResident = unsafe Int(apus_allocator_statistic("stats.resident")) + mapped + unused
        keyspace = keyspaces.reduce(0) { $0 + $1.usedBytes }
        tables = keyspaces.reduce(0) { $0 + $1.tableBytes }
        clients = budget.clientBytes
        startup = budget.baseBytes
        (backlog, slowReplicas) = call.node.storage.changeLog.memory
        unwrittenChanges = call.node.storage.appendOnlyFile.bufferedByteCount
        busLinks = call.node.cluster?.unsentByteCount ?? 0
        used = startup + keyspace + clients + backlog + slowReplicas + unwrittenChanges
        resident = SystemMemory.residentByteCount
        peak = call.node.peakMemory.max(used, ordering: .relaxed).newValue
        system = SystemMemory.physicalByteCount
    }
}
