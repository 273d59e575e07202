// FT.TAGVALS: the tags of a field that at least one document has.

internal import ApusCommands
internal import ApusProtocol
internal import ApusScatterGather

struct TagsRequest: IndexRequest {
    private let field: Int

    static func error(forUnknownIndex name: [UInt8]) -> SearchError { .unknownIndex }

    init(_ words: inout OptionReader, _ setting: RequestSetting) throws {
        guard let field = setting.schema.number(ofField: try words.word(for: "FT.TAGVALS")) else {
            throw SearchError("No such field")
        }
        guard setting.schema.fields[field].isTag else { throw SearchError("Not a tag field") }
        self.field = field
    }

    func answer(in snapshot: IndexSnapshot, statistics: Statistics?, _ context: Context) throws -> ShardResult {
        var (part, tags, prefix, memory) = (ShardResult(), Set<[UInt8]>(), Term.tags(of: field), StepMemory())
        for portion in snapshot.portions {
            for term in prefix.withBytes(portion.segment.terms(beginningWith:)) {
                var (isUsed, list) = (portion.isWhole, portion.segment.postings(of: term))
                try context.budget.spend(isUsed ? 100 : 100 + list.count)
                if !isUsed { list.forEach(among: portion.documents, estimate: portion.count) { _ in isUsed = true } }
                let tag = Array(portion.segment.terms[term].array.dropFirst(prefix.count))
                if isUsed, tags.insert(tag).inserted {
                    try memory.takeRow(byteCount: 160 + 2 * tag.count, context.budget)
                }
            }
        }
        part.lists = [tags.map { Row(key: $0, values: []) }]
        return part
    }

    func write(_ parts: [ShardResult], to reply: ReplyBuffer, _ budget: Budget) throws {
        let tags = parts.flatMap { $0.lists.joined().map(\.key) }
        try budget.spend(200 * tags.count)
        let sorted = Set(tags).sorted { $0.lexicographicallyPrecedes($1) }
        reply.set(sorted.count)
        for tag in sorted { reply.bulk(tag) }
    }
}
