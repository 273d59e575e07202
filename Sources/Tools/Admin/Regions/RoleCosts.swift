// Finds out what it costs if a standby begins to lead. Settings do not follow, and a standby ignores its memory limits.

internal import ApusCluster
internal import ApusConfiguration
internal import ApusProtocol

struct RoleCosts {
    struct Side {
        let name: String
        /// The primaries with slots that have answered. Their fields are those of INFO, and the `directives`.
        var shards: [(name: String, slots: SlotSet, fields: InfoFields)]
        var placement = Placement.spread
        /// Nil if the side does not tell.
        var databaseCount: Int?

        fileprivate var fields: [InfoFields] { shards.map(\.fields) }
        fileprivate func sum(_ figure: (InfoFields) -> Int?) -> Int { fields.compactMap(figure).reduce(0, +) }
    }

    static let directives = [
        "maxmemory-policy", "database-maxmemory", "noeviction-databases", "cache-databases", "appendfsync", "save",
        "replica-write-quorum", "min-replicas-to-write", RecoveryJournal.directive,
    ]

    /// Keys would be evicted, or writes refused, as soon as the standby leads.
    private(set) var losses: [String] = []
    /// The promises that become weaker.
    private(set) var remarks: [String] = []
    private let heir: Side
    /// The databases that the source protects from eviction, and the heir does not.
    private let exposed: [Int]

    /// - Parameter source: nil if it is lost.
    init(of heir: Side, after source: Side?) {
        self.heir = heir
        exposed = Self.databases("noeviction-databases", source).filter { n in heir.fields.contains { $0.evicts(n) } }
        for (name, slots, fields) in heir.shards { check(name, slots, fields, after: source) }
        if let source { compare(with: source) }
    }

    /// Returns the sentences for the plan. Throws if there is a loss that the operator has not accepted.
    func accepted(isForced: Bool) throws -> [String] {
        if losses.isEmpty || isForced { return losses.map { "Warning: \($0)" } + remarks }
        let advice = "Nothing was changed. Mend that first, or pass --force to accept it."
        throw AdminError((losses + remarks + [advice]).joined(separator: " "))
    }

    private mutating func check(_ name: String, _ slots: SlotSet, _ shard: InfoFields, after source: Side?) {
        // A standby that is behind has yet to get a part of the data.
        var rest = max(0, (source?.sum(\.dataByteCount) ?? 0) - heir.sum(\.dataByteCount))
        var growth: [Int: Int] = [:]
        for number in source?.usedDatabases ?? [] {
            let used = { (side: Side?) in side?.sum { $0.databaseMemory[number]?.usedBytes } ?? 0 }
            let missing = min(rest, max(0, used(source) - used(heir)))
            let isHere = heir.placement.slot(ofDatabase: number).map(slots.contains)
            growth[number] = isHere.map { $0 ? missing : 0 } ?? missing / slotCount * slots.count
            rest -= missing
        }
        for database in [nil] + shard.databaseMemory.keys.sorted() {
            let added = database.map { growth[$0] ?? 0 } ?? growth.values.reduce(rest / slotCount * slots.count, +)
            guard let (limit, free) = shard.room(database), added > free else { continue }
            let title = database.map { "database \($0)'s database-maxmemory" } ?? "its maxmemory"
            let effect = shard.evicts(database) ? "evict keys, which the other side then loses, too" : "refuse writes"
            let text = "\(name) would be \(byteText(added - free)) above \(title) of \(byteText(limit)), and \(effect)."
            // A full cache is always at its limit, so a small excess is its usual work.
            let wasFull = source?.fields.contains {
                $0.evicts(database) && $0.room(database).map { $0.free < $0.limit / 20 } == true
            }
            let isUsual = shard.evicts(database) && exposed.isEmpty && wasFull != false && added - free <= limit / 50
            if isUsual { remarks.append(text) } else { losses.append(text) }
        }
        // A recovery may have lowered the write quorum.
        let quorum = shard[RecoveryJournal.directive].isEmpty ? ["replica-write-quorum"] : []
        for need in quorum + ["min-replicas-to-write"] where shard.number(need) > shard.replicas.rank {
            losses.append("\(name) would refuse writes: it has \(shard.replicas.text) and \(need) \(shard[need]).")
        }
    }

    private mutating func compare(with source: Side) {
        let contrast = { [heir] (own: String, former: String) in
            "\(heir.name) has \(own), and \(source.name) has \(former)."
        }
        if heir.limit.rank < source.limit.rank { remarks.append(contrast(heir.limit.text, source.limit.text)) }
        if let own = heir.databaseCount, let former = source.databaseCount, own != former {
            let counts = contrast(counted(own, "database"), "\(former)")
            let effect = own < former ? "Clients cannot select the others." : "Using the others stops the way back."
            if source.usedDatabases.last ?? 0 >= own { losses.append("Some keys have no place on \(heir.name).") }
            remarks.append("\(counts) \(effect)")
        }
        guard (heir.fields + source.fields).allSatisfy({ !$0["appendfsync"].isEmpty }) else {
            return remarks.append("Some settings were not compared, because this user may not run CONFIG GET.")
        }
        for name in ["maxmemory-policy", "database-maxmemory"] {
            let former = source.fields.map { $0[name] }
            guard let own = heir.fields.map({ $0[name] }).first(where: { !former.contains($0) }) else { continue }
            remarks.append(contrast("\(name) \"\(own)\"", "\"\(former.first ?? "")\""))
        }
        let caches = Set(Self.databases("cache-databases", heir)).subtracting(Self.databases("cache-databases", source))
        let spread = heir.shards.count > 1 ? source.placement.databases.subtracting(heir.placement.databases) : []
        for (numbers, text) in [
            (exposed, "may evict keys of these noeviction-databases of \(source.name)"),
            (Array(caches), "has further cache-databases, whose last writes a crash can take back"),
            (Array(spread.numbers), "spreads these single-shard-databases of \(source.name)"),
        ] where !numbers.isEmpty {
            remarks.append("\(heir.name) \(text): \(DatabaseRanges(numbers.map { $0...$0 })).")
        }
        for measure: (InfoFields) -> Promise in [\.persistence, \.quorum, \.replicas] {
            let weakest = { (side: Side) in side.fields.map(measure).min { $0.rank < $1.rank } }
            guard let own = weakest(heir), let former = weakest(source), own.rank < former.rank else { continue }
            remarks.append("A crash can lose more: " + contrast(own.text, former.text))
        }
    }

    /// The databases that a directive names on any shard.
    private static func databases(_ directive: String, _ side: Side?) -> [Int] {
        let lists = side?.fields.map { $0.databases(directive) } ?? []
        return (0..<1024).filter { number in lists.contains { $0.contains(number) } }
    }
}

/// A higher rank promises more.
private typealias Promise = (rank: Int, text: String)

extension RoleCosts.Side {
    fileprivate var usedDatabases: [Int] { Set(fields.flatMap(\.keyCounts.keys)).sorted() }

    fileprivate var limit: Promise {
        let sum = sum { $0.number("maxmemory") }
        return fields.contains { $0.room(nil) == nil }
            ? (.max, "none") : (sum, "a maxmemory of \(byteText(sum)) in all")
    }
}

extension InfoFields {
    fileprivate var replicas: Promise { (number("connected_slaves"), counted(number("connected_slaves"), "replica")) }
    fileprivate var quorum: Promise {
        (number("replica-write-quorum"), "a write quorum of \(number("replica-write-quorum"))")
    }

    fileprivate var persistence: Promise {
        let sync = self["appendfsync"]
        if self["aof_enabled"] == "1" {
            return (["everysec": 3, "always": 4][sync] ?? 2, "appendonly with appendfsync \(sync)")
        }
        return self["save"].isEmpty ? (0, "neither appendonly nor save") : (1, "save without appendonly")
    }

    /// The limit of a database, or of the node for nil. Returns nil if there is no limit.
    fileprivate func room(_ database: Int?) -> (limit: Int, free: Int)? {
        guard let database else { return number("maxmemory") > 0 ? (number("maxmemory"), freeByteCount) : nil }
        return databaseMemory[database].flatMap { memory in memory.limit.map { ($0, $0 - memory.usedBytes) } }
    }

    fileprivate func evicts(_ database: Int?) -> Bool {
        self["maxmemory_policy"] != "noeviction" && database.map(databases("noeviction-databases").contains) != true
    }

    fileprivate func databases(_ directive: String) -> DatabaseRanges {
        DatabaseRanges(parsing: Array(self[directive].utf8)) ?? DatabaseRanges()
    }
}
