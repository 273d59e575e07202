// The socket of one link of the cluster bus, with its unsent bytes.

internal import ApusProtocol
internal import ApusSystem
internal import Glibc

/// Thread: the cluster's.
final class BusSocket {
    let transport: Transport
    /// The host and port to which this node has connected; nil if it has accepted the connection.
    let address: String?
    let openedAt = Clock.coarseMonotonicMilliseconds()
    var isConnecting: Bool
    /// When the socket last took bytes, in monotonic milliseconds.
    private(set) var sentAt: Int64 = 0
    /// Nil on a link without a secret.
    var session: SecretSession?
    /// The secrets that the other end has proved; nil until the link may carry packets.
    var provenSecrets: [[UInt8]]?
    /// Whether any bytes have arrived.
    var hasBytes = false
    /// Whether bytes of packets have arrived. Only the first ones can ask for a link of the gateway.
    var hasPackets = false
    /// Bytes that the socket did not take at once. The buffer exists only while it is needed.
    private var pending: ReplyBuffer?

    init(_ transport: Transport, to address: String?) {
        (self.transport, self.address, isConnecting) = (transport, address, address != nil)
    }

    /// Whether the other end has yet to show a secret, or that it has none.
    var isGreeting: Bool { !isConnecting && provenSecrets == nil }

    var peerName: String { address ?? Socket.peer(of: transport.file)?.description ?? "a peer" }
    var unsentByteCount: Int { pending?.count ?? 0 }
    var allocatedByteCount: Int { pending?.allocatedByteCount ?? 0 }

    /// Sends `bytes` after all earlier ones. Returns false if the connection is broken.
    func send(_ bytes: [UInt8]) -> Bool {
        let buffer = pending ?? ReplyBuffer(capacity: max(4096, bytes.count))
        bytes.withBytes { buffer.append($0) }
        pending = buffer
        return isConnecting || flush()
    }

    func flush() -> Bool {
        guard let pending else { return true }
        while !pending.isEmpty {
            let count = transport.send(pending.unsent)
            if count < 0 {
                if errno == EINTR { continue }
                return errno == EAGAIN
            }
            pending.didSend(count)
            sentAt = Clock.coarseMonotonicMilliseconds()
        }
        self.pending = nil
        return true
    }

    func close(_ poller: Poller) {
        poller.unwatch(transport.file)
        transport.close()
    }
}
