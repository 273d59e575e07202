// A call on its way to a node, and the rules for the connection that it needs.

internal import ApusServer

/// Thread: any.
final class PendingCall: Sendable {
    /// Names the connection of an `ApusConnection`.
    typealias ConnectionID = UInt64

    let words: [[UInt8]]
    /// Nil if the call may use any connection.
    let connection: ConnectionID?
    let result = Event<Result<ApusReply, any Error>>()

    /// After these commands, a connection gets bytes that are no replies, or gets no replies.
    private static let streaming: Set = [
        "subscribe", "psubscribe", "ssubscribe", "unsubscribe", "punsubscribe", "sunsubscribe", "monitor", "sync",
        "psync", "replconf", "client|reply",
    ]
    /// These commands change the meaning of later ones on their connection, or refer to earlier ones.
    private static let stateful: Set = [
        "multi", "watch", "wait", "waitaof", "select", "auth", "hello", "reset", "quit", "readonly", "asking",
        "himport",
        "client|tracking",
        "client|no-touch", "client|import-source", "client|capa",
    ]

    init(_ arguments: [any ApusArgument], on connection: ConnectionID?) {
        (words, self.connection) = (arguments.map(\.argumentBytes), connection)
    }

    /// Checks that the call can work.
    ///
    /// - Returns: whether it may wait for other clients, so that no other call may queue behind it.
    func check(for node: Node) throws(ApusError) -> Bool {
        let texts = words.prefix(2).map { String(decoding: $0.prefix(1024), as: UTF8.self).lowercased() }
        guard let first = texts.first else { throw .invalidCall("A call needs the name of a command") }
        guard let command = node.command(named: first) else { return false }  // The server names the mistake.
        let names = [command.name, "\(command.name)|\(texts.dropFirst().first ?? "")"]
        if let name = names.first(where: Self.streaming.contains) {
            throw .invalidCall("'\(name)' needs a client library that is connected to the server's address")
        }
        if connection == nil, let name = names.first(where: Self.stateful.contains) {
            throw .invalidCall("'\(name)' depends on its connection, which other calls share. Use withConnection")
        }
        return command.mayBlock
    }

    func fail(_ error: any Error) { result.set(.failure(error)) }

    func finish(with reply: ApusReply) {
        if case .error(let text) = reply { fail(ApusError.commandFailed(text)) } else { result.set(.success(reply)) }
    }
}
