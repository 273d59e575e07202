// Explains the findings about full nodes and full databases. Each names the database to look at, and what helps there.

internal import ApusCluster
internal import ApusProtocol

struct MemoryAdvice {
    private typealias Database = (number: Int, memory: InfoFields.DatabaseMemory)

    private let node: Survey.Node
    private let survey: Survey
    /// The largest comes first.
    private let databases: [Database]

    init(_ node: Survey.Node, _ survey: Survey) {
        (self.node, self.survey) = (node, survey)
        databases = node.info.databaseMemory.map { (number: $0, memory: $1) }
            .sorted { ($0.memory.unevictableBytes, $1.number) > ($1.memory.unevictableBytes, $0.number) }
    }

    /// - Parameter largerLimit: a `maxmemory` that gives all nodes room.
    func aboutNode(isFull: Bool, largerLimit: Int) -> (text: String, remedy: String) {
        let state =
            isFull
            ? "refuses writes (OOM), because it has reached maxmemory and can evict no key."
            : "will soon refuse writes, because keys that it cannot evict fill most of its maxmemory."
        let raise = "If the machines have room, run \(settingCall("maxmemory", largerLimit))."
        guard let largest = databases.first, largest.memory.unevictableBytes > 0 else {
            return (state, "Delete keys, add a shard, or choose another `maxmemory-policy`. \(raise)")
        }
        let size = "The largest is database \(largest.number), with \(byteText(largest.memory.unevictableBytes))."
        let fence =
            largest.memory.limit == nil ? "`database-maxmemory` keeps it from taking the memory of others. " : ""
        return ("\(state) \(size)", "\(remedy(for: largest.number)) \(fence)\(raise)")
    }

    /// - Parameter limits: the value of `database-maxmemory`; nil if it cannot be read.
    func aboutDatabase(isFull: Bool, limits: String?) -> (text: String, remedy: String) {
        let found = databases.filter { _, memory in
            Self.lacksRoom(memory) && (memory.unevictableBytes > memory.limit ?? 0) == isFull
        }
        let verb = isFull ? "refuses writes (OOM)" : "will soon refuse writes"
        // The figures were read a moment after the finding.
        guard let largest = found.first ?? databases.first(where: { $0.memory.limit != nil }) else {
            return ("\(verb) in a database, because of `database-maxmemory`.", "Delete keys, or raise that limit.")
        }
        let (used, limit) = (largest.memory.usedBytes, largest.memory.limit ?? 0)
        let others = found.dropFirst().map { "\($0.number)" }.joined(separator: ", ")
        let text =
            "\(verb) in database \(largest.number), which uses \(byteText(used)) of its database-maxmemory of "
            + "\(byteText(limit)), and cannot evict its keys."
            + (others.isEmpty ? "" : " The same holds for \(others).")
        let call = limits.map { settingCall("database-maxmemory", ([$0] + raisedLimits).joined(separator: " ")) }
        let raise = "If the nodes have room, \(call.map { "run \($0)" } ?? "raise that limit")."
        let stuck = isFull ? " Workers that write when they take a job, such as those of rq and Celery, need that." : ""
        return (text, "\(remedy(for: largest.number)) \(raise)\(stuck)")
    }

    /// Pairs for the databases that lack room on any node. CONFIG SET replaces all pairs on all nodes, so the remedies
    /// of two findings would undo each other if each had only its own.
    private var raisedLimits: [String] {
        let needs = survey.nodes.flatMap(\.info.databaseMemory).filter { Self.lacksRoom($0.value) }
            .map { ($0.key, max($0.value.usedBytes, $0.value.limit ?? 0)) }
        return Dictionary(needs, uniquingKeysWith: max).sorted { $0.key < $1.key }
            .map { "\($0.key) \(min($0.value, .max / 2) / 2 * 3)" }
    }

    private static func lacksRoom(_ memory: InfoFields.DatabaseMemory) -> Bool {
        memory.limit.map { FindingKind.isNearlyFull(roomBytes: $0 - memory.unevictableBytes, limitBytes: $0) } ?? false
    }

    private func remedy(for database: Int) -> String {
        let shrink = "Let the consumers of database \(database) catch up, or delete keys there."
        let spread =
            survey.placement.slot(ofDatabase: database) == nil
            ? "A further shard takes a part of it." : "It lies on one shard, so a further shard takes no part of it."
        let evict =
            node.protects(database)
            ? "`noeviction-databases` protects it." : "A `maxmemory-policy` such as allkeys-lru would evict its keys."
        return "\(shrink) \(spread) \(evict)"
    }
}
