// A `Link` for a thread that may wait: that of replication, of a slot migration, or of a tool.

package import ApusCluster
internal import ApusProtocol
package import ApusSystem
internal import Glibc

/// Thread: one at a time.
package final class BlockingLink {
    package let link: Link
    /// How long the peer may be silent while it owes an answer.
    package var timeoutMilliseconds: Int
    /// Asked ten times per second during a wait, which ends with `stopped` if the result is false.
    package var isWanted: () -> Bool = { true }

    package init(_ link: Link, timeoutMilliseconds: Int) {
        self.link = link
        self.timeoutMilliseconds = timeoutMilliseconds
    }

    // MARK: Opening

    /// Tries each IP address of the host, because a server may listen on only one of them.
    package static func connect(
        to address: SocketAddress,
        _ connector: Connector,
        timeoutMilliseconds: Int
    ) throws(LinkError) -> (connection: BlockingLink, ip: String) {
        var failure = SystemError("Name or service not known", code: ENOENT)
        for ip in Socket.addresses(of: address.host) {
            do throws(SystemError) {
                let limit = Int32(clamping: max(100, timeoutMilliseconds))
                let link = Link(try connector.connect(host: ip, port: address.port, within: limit))
                return (BlockingLink(link, timeoutMilliseconds: timeoutMilliseconds), ip)
            } catch {
                failure = error
            }
        }
        throw LinkError(failure)
    }

    /// Completes the TLS handshake, if there is one. Otherwise the first request does it.
    package func shakeHands() throws(LinkError) {
        while let tls = link.transport.tls {
            do throws(TLSError) {
                if try tls.shakeHands(on: link.transport.file) { return }
            } catch {
                throw .tls(error)
            }
            try wait(milliseconds: timeoutMilliseconds)
        }
    }

    /// Throws unless the peer says that it is the node `id`. The connection must be authenticated.
    ///
    /// Addresses are reused within seconds, and a copy of the wrong node replaces the right data.
    package func requireNode(_ id: NodeID) throws(LinkError) {
        let verdict = try ask(["REPLCONF", "expected-node-id", id])
        // Without a password, the next command fails too, and its error is the clearer one.
        guard verdict != "+OK", ErrorKind(verdict) != .noPassword else { return }
        guard ErrorKind(verdict) != .wrongNode else { throw .otherNode(expected: id) }

        // Redis and Valkey do not know the option.
        let reply = try ask(["CLUSTER", "MYID"])
        guard reply.hasPrefix("$") else {
            throw reply.hasSuffix("cluster support disabled") ? .otherNode(expected: id) : .unconfirmedNode(id)
        }
        guard try line() == id.description else { throw .otherNode(expected: id) }
    }

    // MARK: Requests

    /// Sends all requests without waiting, and returns one reply for each.
    ///
    /// - Parameter byteLimit: the most bytes that the replies may have together.
    package func pipeline(_ requests: [Request], byteLimit: Int = .max) throws(LinkError) -> [Reply] {
        for request in requests { link.queue(request) }
        var (replies, byteCount) = ([Reply](), 0)
        while replies.count < requests.count {
            byteCount += try receive()
            guard byteCount <= byteLimit else { throw .oversizedReply }
            while replies.count < requests.count, let reply = try link.takeReply() { replies.append(reply) }
        }
        return replies
    }

    /// Sends a request, and returns the first line of its answer.
    package func ask(_ request: Request) throws(LinkError) -> String {
        link.queue(request)
        link.flush()
        return try line()
    }

    /// Sends a request, and waits for no answer. The next `receive` reports a broken connection.
    package func post(_ request: Request) throws(LinkError) {
        link.queue(request)
        link.flush()
        while link.unsentByteCount > 0 {
            try wait(for: POLLOUT, milliseconds: timeoutMilliseconds)
            link.flush()
        }
    }

    // MARK: Receiving

    /// Returns the next line that is not empty. A primary sends empty lines while it prepares an answer.
    package func line() throws(LinkError) -> String {
        while true {
            guard let line = try link.takeLine() else {
                try receive()
                continue
            }
            if !line.isEmpty { return line.text }
        }
    }

    /// Waits for more bytes, and returns their number. Sends the queued ones meanwhile, because a server may stop reading
    /// until its replies are read.
    ///
    /// - Parameter milliseconds: nil for `timeoutMilliseconds`.
    @discardableResult
    package func receive(within milliseconds: Int? = nil) throws(LinkError) -> Int {
        let oldCount = link.unread.count
        while true {
            _ = link.read()
            link.flush()
            if link.unread.count > oldCount { return link.unread.count - oldCount }
            if let failure = link.failure { throw failure }
            try wait(milliseconds: milliseconds ?? timeoutMilliseconds)
        }
    }

    private func wait(for event: Int32 = POLLIN, milliseconds: Int) throws(LinkError) {
        let events = link.waitsForRoom ? event | POLLOUT : event
        for _ in 0..<max(1, milliseconds / 100) {
            do throws(SystemError) {
                return try Socket.wait(for: events, of: link.transport.file, milliseconds: 100)
            } catch {
                guard error.code == ETIMEDOUT else { throw .system(error) }
                guard isWanted() else { throw .stopped }
            }
        }
        throw .timeout
    }
}
