// FT.PROFILE: runs another request, and adds the time and the number of matches of each shard.

internal import ApusCommands
internal import ApusProtocol
internal import ApusScatterGather
internal import ApusSystem

struct ProfileRequest: IndexRequest {
    private let inner: any IndexRequest
    private let schema: Schema
    private let startTime = Clock.monotonicNanoseconds()

    init(_ words: inout OptionReader, _ setting: RequestSetting) throws {
        let type: any IndexRequest.Type =
            switch try words.word(for: "FT.PROFILE").keyword {
            case "SEARCH": SearchRequest.self
            case "AGGREGATE": AggregateRequest.self
            case "HYBRID": HybridRequest.self
            default: throw SearchError("No `SEARCH`, `AGGREGATE` or `HYBRID` provided")
            }
        // The profile has no details that LIMITED would leave out.
        _ = words.take("LIMITED")
        guard words.take("QUERY") else { throw SearchError("The QUERY keyword is expected") }
        inner = try type.init(&words, setting)
        schema = setting.schema
    }

    var plan: QueryPlan? { inner.plan }

    func write(_ parts: [ShardResult], to reply: ReplyBuffer, _ budget: Budget) throws {
        if reply.version == 3 { reply.map(2) } else { reply.array(2) }
        reply.label("Results")
        try inner.write(parts, to: reply, budget)
        reply.label("Profile")
        reply.map(2)
        reply.simple("Shards")
        reply.array(parts.count)
        for part in parts {
            reply.map(2)
            reply.simple("Total profile time")
            reply.double(Double(part.microseconds) / 1000)
            reply.simple("Matching documents")
            reply.integer(part.total)
        }
        reply.simple("Coordinator")
        reply.map(2)
        reply.simple("Total Coordinator time")
        reply.double(Double(Clock.monotonicNanoseconds() - startTime) / 1e6)
        reply.simple("Query")
        reply.bulk((plan?.subqueries ?? []).flatMap { $0.query.explanation(schema) }.joined(separator: "\n"))
    }
}
