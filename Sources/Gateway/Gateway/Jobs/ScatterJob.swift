// Asks other nodes for a command that has begun on this one, as a search does. The client may use any port.

internal import ApusEngine
internal import ApusProtocol

/// Its forwarder belongs to no client, and ends with the job.
final class ScatterJob: GatewayJob {
    /// Keeps the session of the forwarder alive.
    private let session: Session
    private let makeJob: (Forwarder) -> any GatewayJob
    private var job: (any GatewayJob)?
    private let completion: ([UInt8]) -> Void

    init(
        _ session: Session,
        _ completion: @escaping ([UInt8]) -> Void,
        makeJob: @escaping (Forwarder) -> any GatewayJob
    ) {
        self.session = session
        self.completion = completion
        self.makeJob = makeJob
    }

    func advance(_ client: Forwarder, _ reply: ReplyBuffer) -> Bool {
        job = job ?? makeJob(client)
        guard job?.advance(client, reply) == true else { return false }
        let answers = reply.unsent.array
        reply.clear()
        client.close()
        completion(answers)
        return false
    }

    func end(_ client: Forwarder) { job?.end(client) }
}
