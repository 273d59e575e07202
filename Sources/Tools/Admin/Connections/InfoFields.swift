// The `name:value` lines of INFO and CLUSTER INFO.

package import ApusLink

package struct InfoFields: Sendable {
    package internal(set) var values: [String: String] = [:]

    package init(_ reply: Reply = .null) {
        for line in reply.text.split(whereSeparator: \.isNewline) {
            guard let colon = line.firstIndex(of: ":") else { continue }
            values[String(line[..<colon])] = String(line[colon...].dropFirst())
        }
    }

    package subscript(name: String) -> String { values[name] ?? "" }

    /// Returns 0 for a field that is missing. The bound keeps sums over many nodes from overflowing.
    package func number(_ name: String) -> Int { Self.bounded(self[name][...]) }

    /// The number of keys in each database that has any.
    package var keyCounts: [Int: Int] {
        var counts: [Int: Int] = [:]
        for (name, value) in values where name.hasPrefix("db") && value.hasPrefix("keys=") {
            if let database = Int(name.dropFirst(2)) {
                counts[database] = Self.bounded(value.dropFirst(5).prefix { $0 != "," })
            }
        }
        return counts
    }

    package struct DatabaseMemory: Sendable {
        package let usedBytes: Int
        package let unevictableBytes: Int
        /// `database-maxmemory`; nil if there is none.
        package let limit: Int?
    }

    /// By the numbers of the databases that have keys or a limit. Only Apus 1.4 and later tell.
    package var databaseMemory: [Int: DatabaseMemory] {
        var databases: [Int: DatabaseMemory] = [:]
        for (name, value) in values where name.hasPrefix("memory_db") {
            guard let database = Int(name.dropFirst("memory_db".count)) else { continue }
            func figure(_ name: String) -> Int {
                let pair = value.split(separator: ",").first { $0.hasPrefix(name + "=") }
                return pair.map { max(0, Self.bounded($0.dropFirst(name.count + 1))) } ?? 0
            }
            let limit = figure("limit_per_shard")
            databases[database] = DatabaseMemory(
                usedBytes: figure("used_bytes"),
                unevictableBytes: figure("unevictable_bytes"),
                limit: limit > 0 ? limit : nil
            )
        }
        return databases
    }

    package var keyCount: Int { keyCounts.values.reduce(0, +) }

    /// Such as `Apus 1.0.0`.
    package var product: String {
        let names = [("apus_version", "Apus"), ("valkey_version", "Valkey"), ("redis_version", "Redis")]
        return names.lazy.compactMap { field, name in values[field].map { "\(name) \($0)" } }.first ?? ""
    }

    private static func bounded(_ text: Substring) -> Int { min(max(Int(text) ?? 0, -1 << 52), 1 << 52) }
}
