// The reply of MEMORY STATS, for one node or as the sum of several.

internal import ApusCommands
internal import ApusEngine
internal import ApusKeyspace
internal import ApusLink
internal import ApusMetrics
internal import ApusProtocol
internal import ApusServer

struct MemoryStatistics {
    private var numbers: [(name: String, value: Int)] = []
    /// The memory of the buckets of each database.
    private var tables: [Int: Int] = [:]

    /// All partitions must be locked.
    init(_ call: Call) {
        let (memory, scripts) = (MemoryReport(call.executor), call.node.core.scripts.totals)
        numbers = [
            ("peak.allocated", memory.peak), ("total.allocated", memory.used),
            ("startup.allocated", memory.startup), ("replication.backlog", memory.backlog),
            ("clients.slaves", memory.slowReplicas), ("clients.normal", memory.clients),
            ("cluster.links", memory.busLinks),
            ("aof.buffer", memory.unwrittenChanges), ("lua.caches", scripts.scriptByteCount),
            ("functions.caches", scripts.libraryByteCount), ("overhead.total", memory.overhead),
            ("keys.count", call.keyspaces.reduce(0) { $0 + $1.totalCount }), (Self.meanName, 0),
            ("dataset.bytes", memory.dataset),
            ("allocator.allocated", memory.allocated), ("allocator.active", memory.active),
            ("allocator.resident", memory.allocatorResident),
            ("allocator-fragmentation.bytes", memory.active - memory.allocated),
            ("allocator-rss.bytes", memory.allocatorResident - memory.active),
            ("rss-overhead.bytes", memory.resident - memory.allocatorResident),
            ("fragmentation.bytes", memory.resident - memory.used),
        ]
        for keyspace in call.keyspaces {
            for database in keyspace.usedDatabases where keyspace.count(in: database) > 0 {
                tables[database, default: 0] += keyspace.bucketByteCount(of: database)
            }
        }
    }

    /// - Parameter replies: at least one, in RESP2.
    init(sumOf replies: [Reply]) {
        let fields = replies.map(\.fields)
        for case (let name, .integer) in replies[0].pairs {
            numbers.append((name.text, fields.compactMap { $0[name.text] }.sum))
        }
        for (name, table) in fields.joined() where name.hasPrefix("db.") {
            if let database = Int(name.dropFirst(3)) { tables[database, default: 0] &+= table[1].number }
        }
    }

    /// Its value is derived when the reply is written.
    private static let meanName = "keys.bytes-per-key"

    func write(to reply: ReplyBuffer) {
        func number(_ name: String) -> Int { numbers.first { $0.name == name }?.value ?? 0 }
        func ratio(_ part: Int, _ whole: Int, times factor: Double = 1) -> Double {
            Double(part) * factor / Double(max(1, whole))
        }
        let (used, dataset) = (number("total.allocated"), number("dataset.bytes"))
        let resident = used &+ number("fragmentation.bytes")
        let ratios = [
            ("dataset.percentage", ratio(dataset, used &- number("startup.allocated"), times: 100)),
            ("peak.percentage", ratio(used, number("peak.allocated"), times: 100)),
            ("allocator-fragmentation.ratio", ratio(number("allocator.active"), number("allocator.allocated"))),
            ("allocator-rss.ratio", ratio(number("allocator.resident"), number("allocator.active"))),
            ("rss-overhead.ratio", ratio(resident, number("allocator.resident"))),
            ("fragmentation", ratio(resident, used)),
        ]
        reply.map(numbers.count + ratios.count + tables.count)
        for (name, value) in numbers {
            reply.bulk(name)
            reply.integer(name == Self.meanName ? dataset / max(1, number("keys.count")) : value)
        }
        for (name, value) in ratios {
            reply.bulk(name)
            reply.double(value)
        }
        for (database, byteCount) in tables.sorted(by: <) {
            reply.bulk("db.\(database)")
            reply.map(2)
            reply.bulk("overhead.hashtable.main")
            reply.integer(byteCount)
            reply.bulk("overhead.hashtable.expires")
            reply.integer(0)  // An entry contains its expiry.
        }
    }
}
