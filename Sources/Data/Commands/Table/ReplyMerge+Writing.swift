// Joins the replies of several shards to one.

public import ApusProtocol

extension ReplyMerge {
    /// Writes the reply for the client.
    ///
    /// - Parameter replies: at least one.
    public func write(_ replies: [Bytes], to output: ReplyBuffer) {
        guard self != .anySuccess else {
            // Most nodes have nothing to do, so their error says the least.
            let reply = replies.first { !$0.isError } ?? replies.first { $0.errorKind != .noSlowScript }
            return output.append(reply ?? replies[0])
        }
        if let error = replies.first(where: \.isError), self != .own { return output.append(error) }
        switch self {
        case .agreement, .own, .anySuccess, .inKeyOrder: output.append(replies[0])
        case .sum: output.integer(replies.reduce(0) { $0 &+ $1.headNumber })
        case .minimum: Self.writeMinimum(replies, to: output)
        case .random: output.append(replies.filter { !$0.isNull }.randomElement() ?? replies[0])
        case .concatenation:
            output.array(replies.reduce(0) { $0 + Int($1.headNumber) })
            for reply in replies { output.append(reply.body) }
        }
    }

    /// Joins the streams that XREAD has found on several shards. They are pairs in RESP2, and a map in RESP3.
    ///
    /// - Parameter names: the keys of the command, in the order that the reply gets.
    public static func writeStreams(_ replies: [Bytes], named names: [[UInt8]], to output: ReplyBuffer) {
        let numbers = Dictionary(zip(names, 0...)) { first, _ in first }
        var streams: [(number: Int, parts: ArraySlice<Bytes>)] = []
        for reply in replies {
            let (elements, step) = (reply.elements, output.version == 3 ? 2 : 1)
            for start in stride(from: 0, through: elements.count - step, by: step) {
                let name = step == 2 ? elements[start] : elements[start].elements.first
                streams.append((name.flatMap { numbers[$0.string.array] } ?? 0, elements[start..<start + step]))
            }
        }
        if output.version == 3 { output.map(streams.count) } else { output.array(streams.count) }
        for stream in streams.sorted(by: { $0.number < $1.number }) { stream.parts.forEach(output.append) }
    }

    /// Writes the least integer, or an array with the least of each element.
    private static func writeMinimum(_ replies: [Bytes], to output: ReplyBuffer) {
        guard replies[0][0] == UInt8(ascii: "*") else { return output.integer(replies.map(\.headNumber).min() ?? 0) }
        let rows = replies.map(\.elements)
        let count = rows.map(\.count).min() ?? 0
        output.array(count)
        for index in 0..<count { writeMinimum(rows.map { $0[index] }, to: output) }
    }
}
