// A RESP connection to another node. No call blocks, so a worker can serve it in its event loop.
//
// The owner watches `transport.file`. After each event it calls `read` and then `flush`, because a read may complete the
// TLS handshake for which the output waits. `BlockingLink` does this for threads that may wait.

package import ApusProtocol
package import ApusSystem
internal import Glibc

/// Memory: owns its descriptor until `close` or `release`. The owner bounds both buffers. Thread: one at a time.
package final class Link: @unchecked Sendable {
    /// `read` stops after so many bytes, so that a fast peer does not keep the thread from other work.
    package static let portion = 256 << 10
    package static let longestLine = 64 << 10

    package let transport: Transport
    /// The queued bytes. The owner may append to it.
    package let output = ReplyBuffer(capacity: 1024)
    /// Whether the peer has yet to accept the connection. The queued bytes wait meanwhile.
    package private(set) var isConnecting = false
    /// Why the connection has ended. The bytes that came before the end can still be taken.
    package private(set) var failure: LinkError?

    private var ownsDescriptor = true
    private let input = InputBuffer()
    /// It follows the recent messages, because a small block costs a twentieth of a large one.
    private var firstReadByteCount = 16 << 10
    private var replies = ReplyParser()
    private lazy var commands = RequestBatch()
    private var partialCommand = PartialRequest()

    package init(_ transport: Transport) { self.transport = transport }

    /// Starts to connect. Call `finishConnecting` when the descriptor is writable or has failed.
    ///
    /// - Parameter address: with an IP address, unless the thread may wait for a name server.
    package convenience init(to address: SocketAddress, _ connector: Connector) throws(SystemError) {
        self.init(try connector.connect(host: address.host, port: address.port))
        isConnecting = true
    }

    deinit { close() }

    package var isClosed: Bool { failure != nil }

    package func finishConnecting() {
        isConnecting = false
        let code = Socket.pendingError(transport.file)
        if code != 0 { end(LinkError(SystemError("connect", code: code))) }
    }

    package func close() {
        if exchange(&ownsDescriptor, with: false) { transport.close() }
        end(.stopped)
    }

    /// Passes the descriptor to the caller, with the bytes that were read but not taken.
    package func release() -> (transport: Transport, received: [UInt8]) {
        assert(ownsDescriptor)
        ownsDescriptor = false
        end(.stopped)
        return (transport, unread.array)
    }

    private func end(_ reason: LinkError) { failure = failure ?? reason }

    // MARK: Sending

    package var unsentByteCount: Int { output.count }

    /// Whether the last `flush` has stopped at a full socket, and not at an incomplete TLS handshake.
    var waitsForRoom: Bool { transport.isEncrypted ? transport.waitsForRoom : !output.isEmpty }

    package func queue(_ bytes: Bytes) { output.append(bytes) }
    package func queue(_ bytes: [UInt8]) { bytes.withBytes(output.append) }
    package func queue(_ request: Request) { request.write(to: output) }

    /// Sends as much as the socket takes, and returns the number of bytes.
    @discardableResult
    package func flush() -> Int {
        guard !isConnecting else { return 0 }
        var total = 0
        while !output.isEmpty, !isClosed {
            let count = transport.send(output.unsent)
            if count > 0 {
                output.didSend(count)
                total += count
            } else if errno == EAGAIN {
                return total
            } else if errno != EINTR {
                let error = SystemError("send")
                // The peer may have told why it has closed the connection. The socket's buffer bounds this loop.
                while read() >= Self.portion {}
                end(LinkError(error))
            }
        }
        output.clear(keeping: 2 * Self.portion)
        return total
    }

    // MARK: Receiving

    /// The bytes that were read but not taken. They are valid until the next call that reads, flushes or takes.
    package var unread: Bytes { input.bytes }

    /// Reads from the socket, and returns the number of bytes. If it is less than `portion`, the socket is empty.
    ///
    /// - Parameter findsEnd: false saves a system call, if the poller has not reported the end of the connection.
    package func read(findsEnd: Bool = true) -> Int {
        var total = 0
        while !isConnecting, !isClosed, total < Self.portion {
            var code: Int32 = 0
            let wanted = min(max(firstReadByteCount, total), 64 << 10)
            let count = unsafe input.fill(atMost: wanted) { room, capacity in
                defer { code = errno }
                return unsafe transport.receive(into: room, capacity: capacity)
            }
            if count > 0 {
                total += count
                if count < wanted, !findsEnd, !transport.isEncrypted { break }
            } else if count == 0 {
                end(transport.tls?.error.map(LinkError.tls) ?? .closed)
            } else if code == EAGAIN {
                break
            } else if code != EINTR {
                end(LinkError(SystemError("recv", code: code)))
            }
        }
        if total > 0 { firstReadByteCount = min(max(2 * total, firstReadByteCount / 2, 2000), 16 << 10) }
        return total
    }

    package func take(byteCount: Int) { input.consume(byteCount) }

    /// Returns the next reply; nil if it is not complete yet.
    package func takeReply() throws(LinkError) -> Reply? {
        do { return try replies.next(from: input) } catch { throw .malformed }
    }

    /// Returns the next line without its line break; nil if it is not complete yet.
    package func takeLine() throws(LinkError) -> [UInt8]? {
        let bytes = unread[0..<min(unread.count, Self.longestLine + 1)]
        guard let end = bytes.lineEnd else {
            guard bytes.count <= Self.longestLine else { throw .unexpected("more than 64 KB") }
            return nil
        }
        defer { input.consume(end + 1) }
        return bytes[0..<(end > 0 && bytes[end - 1] == UInt8(ascii: "\r") ? end - 1 : end)].array
    }

    /// Calls `body` with the words and the bytes of each complete command, until `limit` bytes were taken.
    ///
    /// - Returns: the number of these bytes; nil if the peer has sent something else than commands.
    package func takeCommands<Failure>(
        upTo limit: Int,
        _ body: (Arguments, Bytes) throws(Failure) -> Void
    ) throws(Failure) -> Int? {
        let (bytes, limits) = (unread, RequestLimits(bulkByteCount: 1 << 40))
        var start = 0
        defer { input.consume(start) }
        while start < min(limit, bytes.count) {
            let (end, stop) = commands.fill(from: bytes, at: start, limits: limits, partial: &partialCommand, atMost: 1)
            if case .failed = stop { return nil }
            if commands.count > 0 { try body(commands[0], bytes[start..<end]) }
            start = end
            if stop == .incomplete { break }
        }
        return start
    }
}
