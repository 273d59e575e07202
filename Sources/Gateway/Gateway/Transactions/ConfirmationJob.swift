// Carries the steps of a worker's `EarlyCommits`. Its forwarder belongs to no client, and the job never ends.

internal import ApusProtocol
internal import ApusTransactions

final class ConfirmationJob: GatewayJob {
    /// The job's remote sessions end after this time without work, so that unused links can close.
    private static let idleMilliseconds: Int64 = 1000

    private var transport: StreamTransport?
    /// When it last had work, in steady milliseconds.
    private var workTime: Int64 = 0

    func advance(_ client: Forwarder, _ reply: ReplyBuffer) -> Bool {
        let (commits, now) = (client.gateway.coordination.earlyCommits, client.gateway.now)
        if !commits.isEmpty {
            let transport = transport ?? StreamTransport(for: client, hasOwnStreams: true)
            (self.transport, workTime) = (transport, now)
            commits.advance(transport)
        }
        guard commits.isEmpty, transport != nil else { return false }
        if now < workTime + Self.idleMilliseconds {
            client.wake(at: workTime + Self.idleMilliseconds)
        } else {
            end(client)
        }
        return false
    }

    func end(_ client: Forwarder) { transport.take()?.end() }
}
