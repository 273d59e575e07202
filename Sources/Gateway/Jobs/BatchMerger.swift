// Joins the replies to the parts of a split command. It keeps its arrays, so that MGET allocates nothing.

internal import ApusCommands
internal import ApusProtocol

struct BatchMerger {
    private var replies: [Bytes] = []
    private var elements: [Bytes] = []

    mutating func begin() { replies.removeAll(keepingCapacity: true) }
    mutating func add(_ reply: Bytes) { replies.append(reply) }

    var firstError: String? { replies.first(where: \.isError)?.headLine.text }
    var hasSuccess: Bool { replies.contains { !$0.isError } }

    /// - Parameter parts: those whose replies were added. None is an error.
    mutating func write(_ parts: Range<Int>, of plan: BatchPlan, to output: ReplyBuffer) {
        let merge = plan.operations[plan.parts[parts.lowerBound].operation].merge ?? .agreement
        guard merge == .inKeyOrder else { return merge.write(replies, to: output) }
        let count = parts.reduce(0) { $0 + plan.parts[$1].keys.count }
        defer { elements.removeAll(keepingCapacity: count <= 4096) }
        elements.append(contentsOf: repeatElement(replies[0][0..<0], count: count))
        for (index, reply) in zip(parts, replies) {
            var keys = plan.parts[index].keys
            reply.forEachElement { element in
                if let key = keys.popFirst() { elements[plan.keys[key].number] = element }
            }
        }
        output.array(count)
        for element in elements { if element.isEmpty { output.null() } else { output.append(element) } }
    }
}
