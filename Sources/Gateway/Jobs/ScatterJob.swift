// Asks other nodes for a command that has begun on this one, as a search does. The client may use any port.

internal import ApusCommands
internal import ApusEngine
internal import ApusProtocol

/// Its forwarder belongs to no client, and ends with the job.
final class ScatterJob: GatewayJob {
    /// Keeps the session of the forwarder alive.
    private let session: Session
    private let broadcast: Broadcast
    private let completion: ([UInt8]) -> Void

    init(_ audience: Audience, _ request: [UInt8], _ session: Session, _ completion: @escaping ([UInt8]) -> Void) {
        self.session = session
        self.completion = completion
        broadcast = Broadcast(request, to: audience == .shards ? .shards : .members, .concatenation)
    }

    func advance(_ client: Forwarder, _ reply: ReplyBuffer) -> Bool {
        guard broadcast.advance(client, reply) else { return false }
        let answers = reply.unsent.array
        reply.clear()
        client.close()
        completion(answers)
        return false
    }

    func end(_ client: Forwarder) { broadcast.end(client) }
}
