// The directives of search, as one query has them. Its options can change them, and it takes them to other shards.

internal import ApusConfiguration
internal import ApusEngine

struct SearchSettings: Equatable {
    var dialect = SearchDirectives().dialect
    /// 0 for no limit.
    var timeoutMilliseconds = SearchDirectives().timeoutMilliseconds
    /// The most terms of a segment that one prefix, wildcard or fuzzy word may stand for.
    var expansionLimit = SearchDirectives().expansionLimit
    /// A shorter prefix matches nothing.
    var shortestPrefix = SearchDirectives().shortestPrefix

    /// The valid values of `numbers`.
    static let ranges = [
        SearchDirectives.dialects, SearchDirectives.timeouts, SearchDirectives.expansionLimits,
        SearchDirectives.prefixLengths,
    ]

    /// The form in a message between nodes.
    var numbers: [Int] {
        get { [dialect, timeoutMilliseconds, expansionLimit, shortestPrefix] }
        set {
            dialect = newValue[0]
            timeoutMilliseconds = newValue[1]
            expansionLimit = newValue[2]
            shortestPrefix = newValue[3]
        }
    }
}

extension SearchSettings {
    /// The settings that the configuration gives a worker.
    init(of executor: Executor) {
        let directives = executor.settings.search
        self.init(
            dialect: directives.dialect,
            timeoutMilliseconds: directives.timeoutMilliseconds,
            expansionLimit: directives.expansionLimit,
            shortestPrefix: directives.shortestPrefix
        )
    }
}
