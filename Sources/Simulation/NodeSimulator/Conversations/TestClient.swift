// A client that talks to a `TestNode` in lines of text.

public import ApusEngine
public import ApusProtocol

/// A client of a test node.
public final class TestClient {
    public let session: Session
    private let node: TestNode

    init(_ node: TestNode, _ session: Session) { (self.node, self.session) = (node, session) }

    /// Sends lines as one pipeline, and returns the replies with spaces in the place of line breaks.
    @discardableResult
    public func say(_ lines: String...) -> String {
        Self.shown(Array(lines.map { $0 + "\r\n" }.joined().utf8).withBytes { send($0) })
    }

    /// Sends requests, and returns the replies as the bytes on a connection.
    public func send(_ requests: Bytes) -> [UInt8] {
        let executor = node.executors[session.worker]
        session.input.append(requests)
        let (consumed, _) = (executor.isStalled ? executor.runWhileStalled : executor.run)(session, session.input.bytes)
        session.input.consume(consumed)
        let replies = executor.reply.unsent.array
        executor.reply.clear()
        node.deliver()
        return replies
    }

    /// Sends one request and returns the reply. If the command is suspended, runs the node's pending threads first.
    func sendAndWait(_ request: Bytes) -> [UInt8] {
        let reply = send(request)
        guard session.suspension != nil else { return reply }
        node.runThreads()
        return node.takeLateReply(of: session) ?? []
    }

    /// Runs one command, and retries while its partitions are locked. Returns the reply as `say` does. May be called on
    /// any thread.
    @discardableResult
    public func sayUntilDone(_ line: String) -> String {
        let executor = node.executors[session.worker]
        Array((line + "\r\n").utf8).withBytes { session.input.append($0) }
        while !session.input.isEmpty {
            let (consumed, _) = executor.run(session, session.input.bytes)
            session.input.consume(consumed)
        }
        defer { executor.reply.clear() }
        return Self.shown(executor.reply.unsent.array)
    }

    /// Takes the reply to a suspended command, such as BLPOP; nil if none has arrived.
    public var lateReply: String? { node.takeLateReply(of: session).map(Self.shown) }

    /// Takes the push messages, such as those of Pub/Sub, that have arrived since the last access.
    public var pushes: String? { node.takePushes(of: session).map(Self.shown) }

    /// Disconnects the client.
    public func leave() { node.executors[session.worker].abandon(session) }

    static func shown(_ replies: [UInt8]) -> String {
        replies.withBytes { $0.text }.split(separator: "\r\n", omittingEmptySubsequences: false).dropLast()
            .joined(separator: " ")
    }
}
