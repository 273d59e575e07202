// Copies bytes between a TLS connection and the HTTP library, which gets a plain socket. So the HTTP port has the
// node's own TLS: its certificates, their reloading, its ciphers and its authorities.

internal import ApusProtocol
internal import ApusSystem
internal import Glibc

/// Memory: closes both of its transports. Thread: `http`.
final class Tunnel {
    /// One direction. It reads only when it has passed on the last piece.
    private struct Flow {
        let source: Transport
        let target: Transport
        var unsent: [UInt8] = []
        var hasEnded = false

        var requests: [pollfd] {
            guard !hasEnded else { return [] }
            let sourceEvents = POLLIN | (source.waitsForRoom ? POLLOUT : 0)
            return [unsent.isEmpty ? pollfd(source.file, sourceEvents) : pollfd(target.file, POLLOUT)]
        }

        /// Returns whether anything has changed.
        mutating func step(_ buffer: inout [UInt8]) -> Bool {
            guard !hasEnded else { return false }
            guard unsent.isEmpty else {
                let count = unsent.withBytes { target.send($0) }
                if count > 0 { unsent.removeFirst(count) }
                return judge(count)
            }
            // A handshake may have left bytes to send.
            if source.waitsForRoom { _ = unsent.withBytes { source.send($0) } }
            let count = source.receive(into: &buffer)
            if count > 0 { unsent += buffer[..<count] }
            return judge(count)
        }

        private mutating func judge(_ count: Int) -> Bool {
            if count < 0, errno == EAGAIN { return false }
            hasEnded = count == 0 || count < 0 && errno != EINTR
            return true
        }
    }

    /// The socket for the library, which closes it.
    let plainFile: Int32
    /// When the tunnel is closed even if its peer has not read everything, in monotonic milliseconds.
    var deadline = Int64.max
    private var inbound: Flow
    private var outbound: Flow

    init(_ encrypted: Transport) throws(SystemError) {
        let (near, far) = try Transport.pair()
        (inbound, outbound) = (Flow(source: encrypted, target: near), Flow(source: near, target: encrypted))
        plainFile = far.file
    }

    deinit {
        inbound.source.close()
        inbound.target.close()
    }

    var hasEnded: Bool { outbound.hasEnded }
    var requests: [pollfd] { inbound.requests + outbound.requests }

    /// Copies one piece in each direction, and returns whether more may be possible at once.
    func step(_ buffer: inout [UInt8]) -> Bool {
        let (hasReceived, hasSent) = (inbound.step(&buffer), outbound.step(&buffer))
        if hasReceived, inbound.hasEnded { shutdown(inbound.target.file, Int32(SHUT_WR)) }
        if hasSent, outbound.hasEnded { shutdown(inbound.target.file, Int32(SHUT_RDWR)) }
        return hasReceived || hasSent
    }
}

extension pollfd {
    init(_ file: Int32, _ events: Int32) { self.init(fd: file, events: Int16(events), revents: 0) }
}
