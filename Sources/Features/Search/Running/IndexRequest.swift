// A command that reads an index. Each shard gives a `ShardResult`, and the entry node makes the reply of them.

internal import ApusCommands
internal import ApusProtocol
internal import ApusScatterGather

/// Thread: one at a time.
protocol IndexRequest {
    /// - Parameter words: the arguments after the name of the index. They are valid only during the call.
    init(_ words: inout OptionReader, _ setting: RequestSetting) throws

    static func error(forUnknownIndex name: [UInt8]) -> SearchError

    /// Nil for a request that searches nothing.
    var plan: QueryPlan? { get }
    var waitsForScan: Bool { get }
    var changesKeys: Bool { get }
    /// Whether it follows the `Paging` of its context.
    var readsInPages: Bool { get }

    func answer(in snapshot: IndexSnapshot, statistics: Statistics?, _ context: Context) throws -> ShardResult
    /// Must announce its work before it has any other effect.
    func write(_ parts: [ShardResult], to reply: ReplyBuffer, _ budget: Budget) throws
}

extension IndexRequest {
    static func error(forUnknownIndex name: [UInt8]) -> SearchError { SearchError("\(name.shown): no such index") }

    var plan: QueryPlan? { nil }
    var waitsForScan: Bool { true }
    var changesKeys: Bool { false }
    var readsInPages: Bool { false }

    func answer(in snapshot: IndexSnapshot, statistics: Statistics?, _ context: Context) throws -> ShardResult {
        try plan?.answer(in: snapshot, statistics: statistics, context) ?? ShardResult()
    }

    /// The subquery whose scores depend on the documents of all shards.
    var rankedSubquery: Subquery? { plan?.subqueries.first(where: \.needsStatistics) }
}

struct RequestSetting {
    let schema: Schema
    let settings: SearchSettings
    let cursors: Cursors
    /// The name of the user.
    let user: [UInt8]
    let command: OwnedArguments
    let page: Cursors.KeyPage?
}

/// A request as a client has sent it. It is parsed again for each attempt, because its index may have changed.
final class Submission: @unchecked Sendable {
    let type: any IndexRequest.Type
    /// All words of the command.
    private let command: OwnedArguments
    let user: [UInt8]
    /// Set if the request is the read of a cursor.
    private let page: Cursors.KeyPage?
    /// In monotonic milliseconds.
    private let startTime = Budget.now

    init(type: any IndexRequest.Type, _ command: OwnedArguments, user: [UInt8], page: Cursors.KeyPage? = nil) {
        self.type = type
        self.command = command
        self.user = user
        self.page = page
    }

    var words: [[UInt8]] { command.arguments.arrays }
    var indexName: [UInt8] { command.arguments[1].array }
    var paging: Paging { page.map { .keys($0.keys) } ?? .first }

    /// About the memory that it and its parsed form keep while it waits.
    var byteCount: Int {
        (page?.keys ?? []).reduce(4096 + 64 * command.arguments.count + 8 * command.byteCount) { $0 + 64 + $1.count }
    }

    var unknownIndex: SearchError {
        page == nil ? type.error(forUnknownIndex: indexName) : .droppedIndex
    }

    /// - Returns: also the time at which the request fails, in monotonic milliseconds.
    func parse(for schema: Schema, _ settings: SearchSettings, _ cursors: Cursors) throws -> (
        request: any IndexRequest, deadline: Int64
    ) {
        guard page.map({ schema.definition.continues($0.definition) }) ?? true else { throw SearchError.droppedIndex }
        let setting = RequestSetting(
            schema: schema,
            settings: settings,
            cursors: cursors,
            user: user,
            command: command,
            page: page
        )
        var reader = OptionReader(command.arguments, from: 2)
        let request = try type.init(&reader, setting)
        guard reader.isAtEnd else { throw reader.unknownArgument }
        extendLifetime(command)
        let timeout = (request.plan?.subqueries.first?.options.settings ?? settings).timeoutMilliseconds
        return (request, timeout == 0 ? .max : startTime + Int64(timeout))
    }
}

extension DeferredReply {
    /// Returns the budget of a thread, or throws if it is spent already.
    func budget(until deadline: Int64, _ memory: QueryMemory) throws -> Budget {
        let budget = Budget(isQuick: false, deadline: deadline, memory: memory) { isAbandoned }
        try budget.checkTime()
        return budget
    }
}

extension Definition {
    /// Whether it has the documents and the fields of a former one, as after FT.ALTER or a new alias.
    fileprivate func continues(_ former: Definition) -> Bool {
        isJSON == former.isJSON && prefixes == former.prefixes && filter == former.filter
            && fields.starts(with: former.fields)
    }
}
