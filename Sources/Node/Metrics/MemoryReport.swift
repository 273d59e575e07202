// Reports the memory usage of the process, with statistics of jemalloc, the kernel and the partitions.

package import ApusEngine
internal import ApusKeyspace
internal import ApusServer
internal import ApusStorage
internal import ApusSystem
internal import Synchronization

/// A snapshot of the memory usage in bytes.
package final class MemoryReport: Sendable {
    /// Keyspaces, clients, the change log, the AOF buffer, and what the process needed at its start.
    package let used: Int
    package let resident: Int
    package let peak: Int
    package let startup: Int
    package let allocated: Int
    package let active: Int
    package let allocatorResident: Int
    package let clients: Int
    /// The buffered replication stream: the backlog, and the older changes that are only kept for slow replicas.
    package let (backlog, slowReplicas): (Int, Int)
    /// Changes that have not been written to the append-only file yet.
    package let unwrittenChanges: Int
    /// Packets that wait to be sent on the cluster bus.
    package let busLinks: Int
    /// Entries, values and tables of all partitions.
    let keyspace: Int
    let tables: Int
    let system: Int

    /// The part of `used` that is not data: buffers of clients, tables, changes that wait to be sent or written, and
    /// what the process needed at its start.
    package var overhead: Int { startup + clients + tables + notCountedForEviction }
    /// The part of `used` that `maxmemory` does not limit.
    var notCountedForEviction: Int { backlog + slowReplicas + unwrittenChanges }
    package var dataset: Int { max(0, used - overhead) }

    /// Has the present figures of the partitions, and recent ones of the process.
    ///
    /// - Parameter executor: an executor that has locked all partitions.
    package convenience init(_ executor: Executor) {
        executor.core.figures.renew(executor.core.partitions.all, on: executor)
        self.init(executor.worker.node, keyspaces: executor.core.figures.total.memory)
    }

    init(_ node: Node, keyspaces: KeyspaceMemory) {
        let process = ProcessMemory.recent(dataByteCount: keyspaces.usedBytes)
        // Partitions also map memory directly from the kernel, which is added to jemalloc's statistics here. The unused
        // part of this memory counts as resident. Gaps between used blocks also count as active.
        var all = keyspaces
        node.core.forEachIdleWorkspace { all.add(KeyspaceMemory($0)) }
        allocated = process.allocated + all.mappedBytes
        active = process.active + all.mappedBytes + all.unusedChunkBytes - all.freeChunkBytes
        allocatorResident = process.allocatorResident + all.mappedBytes + all.unusedChunkBytes
        (keyspace, tables) = (keyspaces.usedBytes, keyspaces.tableBytes)
        clients = node.core.memory.clientBytes
        startup = node.core.memory.baseBytes
        (backlog, slowReplicas) = node.storage.changeLog.memory
        unwrittenChanges = node.storage.appendOnlyFile.bufferedByteCount
        busLinks = node.cluster?.unsentByteCount ?? 0
        used = startup + keyspace + clients + backlog + slowReplicas + unwrittenChanges
        resident = process.resident
        peak = node.peakMemory.max(used, ordering: .relaxed).newValue
        system = SystemMemory.physicalByteCount
    }
}
