// Says which databases a restore or an import copies, and which numbers they get in the cluster.

package struct DatabaseMap: Sendable {
    /// No two have the same target. Without any, all databases are copied and keep their numbers.
    private var targetsBySource: [Int: Int] = [:]

    package init() {}

    /// - Parameter pairs: the values of `--database`.
    package init(parsing pairs: [String]) throws {
        for pair in pairs {
            let numbers = pair.split(separator: ":", omittingEmptySubsequences: false).map { Int32($0).map(Int.init) }
            guard numbers.count == 2, let from = numbers[0], let to = numbers[1], from >= 0, to >= 0 else {
                throw AdminError("--database takes two numbers as FROM:TO, such as 0:8, and not \"\(pair)\".")
            }
            guard targetsBySource[from] == nil else { throw AdminError("--database names the source \(from) twice.") }
            guard !targets.contains(to) else { throw AdminError("--database names the target \(to) twice.") }
            targetsBySource[from] = to
        }
    }

    var isWhole: Bool { targetsBySource.isEmpty }
    /// Those that were named, in ascending order.
    var targets: [Int] { targetsBySource.values.sorted() }
    /// Search indexes exist only in database 0.
    var keepsIndexes: Bool { target(of: 0) == 0 }

    /// The part of the cluster that the copy writes into.
    var targetText: String {
        isWhole ? "the cluster" : "database\(targets.count == 1 ? "" : "s") \(listed(targets.map { "\($0)" }))"
    }

    /// Nil if the database is not copied.
    func target(of source: Int) -> Int? { isWhole ? source : targetsBySource[source] }

    /// Nil if the copy leaves this database of the cluster alone.
    func source(of target: Int) -> Int? { isWhole ? target : targetsBySource.first { $0.value == target }?.key }

    func keyCount(inSource info: InfoFields) -> Int {
        info.keyCounts.filter { target(of: $0.key) != nil }.values.reduce(0, +)
    }

    func keyCount(inTarget info: InfoFields) -> Int {
        info.keyCounts.filter { source(of: $0.key) != nil }.values.reduce(0, +)
    }

    /// - Parameter filled: the targets for which the source has keys.
    func remarks(filled: Set<Int>) -> [String] {
        guard !isWhole else { return [] }
        return targetsBySource.sorted { $0.key < $1.key }.map { from, to in
            "Database \(from) of the source\(filled.contains(to) ? "" : ", which has no keys,") goes into database \(to)."
        } + ["No other database is copied or changed."]
    }

    /// Throws if a copy within one cluster would change its own source.
    func requireSeparateTargets() throws {
        guard let both = targets.first(where: { target(of: $0) != nil }) else { return }
        throw AdminError("Within one cluster, database \(both) cannot be a source and a target. Nothing was changed.")
    }
}
