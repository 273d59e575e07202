// Finds the keys of a command by asking the server that has run it, which may know commands that Apus does not.

internal import ApusLink
internal import ApusProtocol

struct KeyFinder {
    private let server: RemoteCluster
    /// The reply of COMMAND INFO for each name.
    private var facts: [[UInt8]: Reply] = [:]

    init(_ server: RemoteCluster) { self.server = server }

    mutating func knows(_ name: String) throws -> Bool { try facts(of: name.requestBytes) != .null }

    mutating func keys(of request: Request) throws -> [[UInt8]] {
        let words = request.words
        var facts = try facts(of: words.first ?? [])
        if !facts[9].elements.isEmpty, words.count > 1 {
            facts = try self.facts(of: words[0] + [UInt8(ascii: "|")] + words[1])
        }
        guard !facts[2].elements.contains(where: { $0.text == "movablekeys" }) else {
            let request = Request(words: ["COMMAND".requestBytes, "GETKEYS".requestBytes] + words)
            let connection = try server.connection(to: server.entry)
            let reply = try connection.pipeline([request])[0]
            // Another error means that the command has no keys.
            if reply.errorKind == .noPermission { _ = try connection.checked(reply, of: request) }
            return reply.elements.compactMap(\.bytes)
        }
        guard let first = facts[3].integer, let last = facts[4].integer, let step = facts[5].integer, first > 0,
            step > 0
        else { return [] }
        return stride(from: first, through: min(last < 0 ? words.count + last : last, words.count - 1), by: step).map {
            words[$0]
        }
    }

    private mutating func facts(of name: [UInt8]) throws -> Reply {
        if let known = facts[name] { return known }
        let reply = try server.connection(to: server.entry).call("COMMAND", "INFO", name)[0]
        facts[name] = reply
        return reply
    }
}
