// Joins the replies of several shards to one.

internal import ApusCommands
internal import ApusProtocol

extension ReplyMerge {
    /// Writes the reply for the client.
    ///
    /// - Parameter replies: at least one.
    func write(_ replies: [Bytes], to output: ReplyBuffer) {
        guard self != .anySuccess else {
            // Most nodes have nothing to do, so their error says the least.
            let reply = replies.first { !$0.isError } ?? replies.first { !$0.begins(with: "-NOTBUSY") }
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

    /// Writes the least integer, or an array with the least of each element.
    private static func writeMinimum(_ replies: [Bytes], to output: ReplyBuffer) {
        guard replies[0][0] == UInt8(ascii: "*") else { return output.integer(replies.map(\.headNumber).min() ?? 0) }
        let rows = replies.map(\.elements)
        let count = rows.map(\.count).min() ?? 0
        output.array(count)
        for index in 0..<count { writeMinimum(rows.map { $0[index] }, to: output) }
    }
}
