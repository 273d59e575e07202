// Visits all keys of database 0 in slices, also those of slots that are being imported.

internal import ApusCommands
internal import ApusKeyspace
internal import ApusProtocol
internal import ApusSystem

struct Scan {
    enum Outcome {
        case done
        case unfinished
        /// Only keys are left whose values a long command has borrowed.
        case waits
    }

    var hasBegun = false
    private var partition = 0
    private var cursor: UInt64 = 0
    private var visitedCount = 0
    private var lentKeys: [[UInt8]] = []

    /// The visited share of the keys, below 1.
    func progress(_ call: Call) -> Double {
        min(0.99, Double(visitedCount) / Double(call.keyspaces.reduce(1) { $0 + $1.count(in: 0) }))
    }

    /// - Parameters:
    ///   - call: has locked all partitions.
    ///   - deadline: in monotonic nanoseconds.
    mutating func advance(_ call: Call, until deadline: Int64, _ visit: (Entry, Keyspace) -> Void) -> Outcome {
        while partition < call.partitionCount {
            let keyspace = call.keyspace(ofSlot: partition)
            var (count, lent) = (0, [[UInt8]]())
            cursor = keyspace.scan(in: 0, from: cursor, count: 8, includingHidden: true) { entry in
                count += 1
                if entry.isLent { lent.append(entry.key.array) } else { visit(entry, keyspace) }
            }
            visitedCount += count
            lentKeys += lent
            if cursor == 0 { partition += 1 }
            if count > 0, Clock.monotonicNanoseconds() > deadline { return .unfinished }
        }
        lentKeys.removeAll { name in
            name.withBytes { name in
                let key = call.key(of: name, in: 0)
                guard let entry = call.keyspace(of: key).storedEntry(of: key, in: 0) else { return true }
                if !entry.isLent { visit(entry, call.keyspace(of: key)) }
                return !entry.isLent
            }
        }
        return lentKeys.isEmpty ? .done : .waits
    }
}
