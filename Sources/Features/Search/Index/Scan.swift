// Visits all keys of database 0 in slices, also those of slots that are being imported.

internal import ApusCommands
internal import ApusEngine
internal import ApusKeyspace
internal import ApusProtocol
internal import ApusSystem

struct Scan {
    enum Outcome {
        case done
        case unfinished
        /// The next values are on the disk, or a long command has borrowed them.
        case waits
    }

    var hasBegun = false
    private var partition = 0
    private var cursor: UInt64 = 0
    private var visitedCount = 0
    private var pending = PendingDocuments { $0.core.catalog.scheduler.startScans(of: $0.core.catalog, $0) }

    /// The visited share of the keys, below 1.
    func progress(_ call: Call) -> Double {
        min(0.99, Double(visitedCount) / Double(call.keyspaces.reduce(1) { $0 + $1.count(in: 0) }))
    }

    /// - Parameters:
    ///   - call: has locked all partitions.
    ///   - deadline: in monotonic nanoseconds. Without one (`max`), the worker itself reads the disk.
    ///   - isWanted: must not read the value.
    mutating func advance(
        _ call: Call,
        until deadline: Int64,
        where isWanted: (Entry) -> Bool,
        _ visit: (Entry, Keyspace) -> Void
    ) -> Outcome {
        while true {
            let isInTime = pending.read(call, mayWait: deadline != .max, until: deadline) { _, entry, keyspace in
                if let entry, isWanted(entry) { visit(entry, keyspace) }
            }
            guard isInTime else { return .unfinished }
            guard partition < call.partitionCount, !pending.isFull else { return pending.isEmpty ? .done : .waits }
            let keyspace = call.keyspace(ofSlot: partition)
            var (count, absent) = (0, [[UInt8]]())
            cursor = keyspace.scan(in: 0, from: cursor, count: 8, includingHidden: true) { entry in
                count += 1
                guard entry.isLent || isWanted(entry) else { return }
                if entry.isLent || entry.cold?.holder.isOnDisk == true {
                    absent.append(entry.key.array)
                } else {
                    visit(entry, keyspace)
                }
            }
            visitedCount += count
            for name in absent { pending.add(name) }
            if cursor == 0 { partition += 1 }
            if count > 0, Clock.monotonicNanoseconds() > deadline { return .unfinished }
        }
    }
}
