// The directives for queries of search. They have the names of Redis 8.

/// They apply to the queries that a node receives. Other shards get the values with the query.
public struct SearchDirectives: Equatable, Sendable {
    public static let dialects = 1...4
    public static let timeouts = 0...Int(Int32.max)
    public static let expansionLimits = 1...Int(Int32.max)
    public static let prefixLengths = 1...1000

    public var dialect = 1
    public var timeoutMilliseconds = 60_000
    public var expansionLimit = 100_000
    public var shortestPrefix = 2

    public init() {}
}

extension Directive {
    static let search: [Directive] = [
        Directive("search-default-dialect", \.search.dialect, .integer(SearchDirectives.dialects))
            .meaning("The dialect of a query without `DIALECT`."),
        Directive("search-timeout", \.search.timeoutMilliseconds, .time(in: .milliseconds, 0...Int.max, stored: cap))
            .meaning("The milliseconds after which a query without `TIMEOUT` fails; 0 for no limit."),
        Directive(
            "search-max-prefix-expansions",
            \.search.expansionLimit,
            .capped(SearchDirectives.expansionLimits),
            aliases: ["search-max-expansions"]
        )
        .meaning("A query fails if one prefix, wildcard or fuzzy word stands for more words in one segment."),
        Directive("search-min-prefix", \.search.shortestPrefix, .capped(SearchDirectives.prefixLengths))
            .meaning("A prefix or suffix of fewer bytes matches nothing."),
    ]
}

extension Kind where Value == Int {
    /// A greater number counts as the end of `range`, because the configuration of a Redis may have one.
    fileprivate static func capped(_ range: ClosedRange<Int>) -> Kind {
        .integer(range.lowerBound...Int.max) { min($0, range.upperBound) }
    }
}

@Sendable private func cap(_ number: Int) -> Int { min(number, SearchDirectives.timeouts.upperBound) }
