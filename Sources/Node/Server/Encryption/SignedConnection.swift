// A gateway link whose bytes travel in the records of a `SecretSession`, as the packets of the bus do.

internal import ApusGateway
internal import ApusLink
internal import ApusProtocol
internal import ApusSystem

/// Thread: the worker's.
final class SignedConnection: LinkConnection {
    let link: Link
    /// The bytes that have no signature yet. They wait here while the socket is full, where their writer can see them.
    let output = ReplyBuffer(capacity: 1024)
    private let input = InputBuffer()
    private let session: SecretSession
    private let log: Log
    private var isDamaged = false

    init(_ link: Link, _ session: SecretSession, _ log: Log) {
        assert(session.isEstablished)
        self.link = link
        self.session = session
        self.log = log
    }

    var unread: Bytes { input.bytes }
    var unsentByteCount: Int { output.count + link.unsentByteCount }
    var isConnecting: Bool { link.isConnecting }
    var isClosed: Bool { isDamaged || link.isClosed }
    var failure: LinkError? { isDamaged ? .malformed : link.failure }

    func finishConnecting() { link.finishConnecting() }
    func take(byteCount: Int) { input.consume(byteCount) }
    func close() { link.close() }

    func trimBuffers() {
        output.trimIfEmpty()
        link.trimBuffers()
    }

    func flush() -> Int {
        var total = link.unsentByteCount > 0 ? link.flush() : 0
        while !output.isEmpty, link.unsentByteCount == 0, !isClosed {
            let count = min(output.count, Link.portion)
            do { try session.sign(output.unsent[0..<count], link.queue) } catch { isDamaged = true }
            output.didSend(count)
            total += link.flush()
        }
        if output.isEmpty { output.clear(keeping: 2 * Link.portion) }
        return total
    }

    func read(findsEnd: Bool) -> Int {
        guard !isDamaged else { return 0 }
        let count = link.read(findsEnd: findsEnd)
        do {
            link.take(byteCount: try session.verify(link.unread, input.append))
        } catch {
            isDamaged = true
            let peer = Socket.peer(of: link.transport.file)?.description ?? "another node"
            log.warning("The gateway link with \(peer) is closed, because bytes were changed on their way")
        }
        return count
    }
}
