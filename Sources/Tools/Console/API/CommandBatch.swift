// `/api/run`: commands that run on one new connection. The pages read keys, logs and settings this way.

internal import ApusAdmin
internal import ApusCluster
internal import ApusLink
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
        guard requests.count == 1 else { return try send(requests, to: nil) }
        var route = RedirectChain<NodeLine?>(from: nil, hopLimit: Self.greatestRedirectionCount)
        while true {
            let outcome = try send((route.isAsking ? [["ASKING"]] : []) + requests, to: route.node)
            if route.follow(outcome.replies.last?.error, to: { member(for: $0, visitor).map(Optional.some) }) {
                continue
            }
            return Outcome(address: outcome.address, replies: outcome.replies.suffix(1))
        }
    }

    private func member(for redirection: Redirection, _ visitor: Visitor) -> NodeLine? {
        visitor.members.first { line in
            guard redirection.isAsk else { return line.slots.contains(redirection.slot) }
            return line.address.port == redirection.port
                && [line.address.host, line.hostname, ""].contains(redirection.host)
        }
    }
}
