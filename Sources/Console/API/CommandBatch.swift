// `/api/run`: commands that run on one new connection. The pages read keys, logs and settings this way.

internal import ApusAdmin
internal import ApusCluster
internal import ApusProtocol
internal import FoundationEssentials

struct CommandBatch: Decodable {
    struct Outcome: Encodable {
        /// The node that has answered.
        let address: String
        let replies: [Reply]
    }

    /// A string, or `{"base64": "..."}` as in replies.
    private struct Word: Decodable {
        private struct Binary: Decodable { let base64: Data }

        let bytes: [UInt8]

        init(from decoder: any Decoder) throws {
            let container = try decoder.singleValueContainer()
            bytes =
                try (try? container.decode(String.self))?.requestBytes ?? Array(container.decode(Binary.self).base64)
        }
    }

    /// The id of a member; nil for this node.
    private let node: String?
    private let database: Int?
    private let commands: [[Word]]

    private static let greatestCommandCount = 1000
    private static let greatestRedirectionCount = 5

    /// A batch of one command follows MOVED and ASK, unless it names its node.
    func run(as visitor: Visitor) throws -> Outcome {
        guard (1...Self.greatestCommandCount).contains(commands.count), !commands.contains(where: \.isEmpty) else {
            throw HTTPError(.badRequest, "A batch has 1 to \(Self.greatestCommandCount) commands, none of them empty.")
        }
        let (cluster, requests) = (visitor.cluster(), commands.map { Request(words: $0.map(\.bytes)) })
        func send(_ requests: [Request], to member: NodeLine?) throws -> Outcome {
            let address = member.flatMap { $0.flags.contains(.myself) ? nil : $0.address } ?? cluster.entry
            let connection = try cluster.connection(to: address)
            try connection.select(database ?? 0)
            return Outcome(address: address.description, replies: try connection.pipeline(requests))
        }
        if let node {
            guard let member = visitor.members.first(where: { $0.id.description == node }) else {
                throw HTTPError(.notFound, "That node is no member of this cluster.")
            }
            return try send(requests, to: member)
        }
        var outcome = try send(requests, to: nil)
        for _ in 0..<Self.greatestRedirectionCount where requests.count == 1 {
            guard let (member, isAsk) = redirection(in: outcome.replies[0], visitor) else { break }
            let next = try send((isAsk ? [["ASKING"]] : []) + requests, to: member)
            outcome = Outcome(address: next.address, replies: next.replies.suffix(1))
        }
        return outcome
    }

    /// Parses `MOVED slot host:port`. A script can return any such error, so only a member is accepted as its target.
    private func redirection(in reply: Reply, _ visitor: Visitor) -> (NodeLine, isAsk: Bool)? {
        guard let words = reply.error?.split(separator: " "), words.count == 3, ["MOVED", "ASK"].contains(words[0]),
            let slot = Int(words[1]), (0..<slotCount).contains(slot)
        else { return nil }
        let isAsk = words[0] == "ASK"
        let member = visitor.members.first { line in
            guard isAsk else { return line.slots.contains(slot) }
            return [line.address.host, line.hostname, ""].contains { words[2] == "\($0):\(line.address.port)" }
        }
        return member.map { ($0, isAsk) }
    }
}
