// The value of `database-maxmemory`.

public import ApusProtocol

/// The memory that each of some databases may use on a node.
public struct DatabaseLimits: Equatable, Sendable {
    fileprivate struct Rule: Equatable {
        let databases: DatabaseRanges
        /// 0 for no limit.
        let byteCount: Int
    }

    /// The last rule that names a database decides.
    fileprivate var rules: [Rule] = []

    public init() {}

    public init(_ databases: DatabaseRanges, byteCount: Int) {
        rules = [Rule(databases: databases, byteCount: byteCount)]
    }

    public var isEmpty: Bool { rules.allSatisfy { $0.byteCount == 0 } }

    /// The limit of a database in bytes; nil if it has none.
    public subscript(database: Int) -> Int? {
        rules.last { $0.databases.contains(database) }.flatMap { $0.byteCount > 0 ? $0.byteCount : nil }
    }
}

extension Kind where Value == DatabaseLimits {
    /// A smaller size is probably the number of a database, in a list that lacks its commas.
    private static let leastByteCount = 1024

    /// Pairs of databases and a size, which are added to the current ones. An empty argument removes all limits.
    static var databaseLimits: Kind {
        Kind(
            several: { (arguments, current) throws(Refusal) in
                if arguments == [[]] { return DatabaseLimits() }
                guard !arguments.isEmpty, arguments.count.isMultiple(of: 2) else { throw syntaxRefusal }
                var limits = current
                for index in stride(from: 0, to: arguments.count, by: 2) {
                    guard let databases = DatabaseRanges(parsing: arguments[index]), !databases.isEmpty,
                        let byteCount = memorySize(arguments[index + 1]).flatMap(Int.init(exactly:)),
                        byteCount == 0 || byteCount >= leastByteCount
                    else { throw syntaxRefusal }
                    limits.rules.append(DatabaseLimits.Rule(databases: databases, byteCount: Longest.size(byteCount)))
                }
                return limits
            },
            addsUp: true,
            show: { Array($0.rules.map { "\($0.list) \($0.byteCount)" }.joined(separator: " ").utf8) },
            lines: { limits, _ in
                guard !limits.rules.isEmpty else { return [Directive.Line(text: Array("\"\"".utf8), isDefault: true)] }
                return limits.rules.map {
                    Directive.Line(text: Array("\($0.list) \(spelledMemorySize($0.byteCount))".utf8), isDefault: false)
                }
            }
        )
        .accepting("pairs of databases and a size")
    }

    private static var syntaxRefusal: Refusal {
        Refusal("argument must be pairs of databases and a size of at least 1kb, such as 8-15 1gb 1,3 200mb")
    }
}

extension DatabaseLimits.Rule {
    /// The databases as one word.
    fileprivate var list: String { databases.description.split(separator: " ").joined(separator: ",") }
}
