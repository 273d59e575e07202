// A blocking connection to another node, for the conversation before a stream of commands. The threads of replication and of
// slot migrations use it.

internal import ApusConfiguration
internal import ApusProtocol
internal import ApusStorage
internal import ApusSystem
internal import Glibc

/// Memory: owns its descriptor until `release`. Thread: one.
final class PrimaryConnection {
    private let transport: Transport
    private var isReleased = false
    private let timeoutMilliseconds: Int32
    /// Received bytes that were not used yet.
    private var received: [UInt8] = []
    private var lastKeepAlive: Int64 = 0
    /// Asked ten times per second during a wait for input, which ends with `stopped` if the result is false.
    var isWanted = { true }

    init(_ address: SocketAddress, _ connector: Connector, timeoutSeconds: Int) throws(PrimaryLinkError) {
        timeoutMilliseconds = Int32(clamping: timeoutSeconds * 1000)
        transport = try Self.connect(to: address, connector, milliseconds: timeoutMilliseconds)
        if let tls = transport.tls { try shakeHands(tls) }
    }

    /// Tries each address of the host, because a server may listen on only one of them.
    private static func connect(
        to address: SocketAddress,
        _ connector: Connector,
        milliseconds: Int32
    ) throws(PrimaryLinkError) -> Transport {
        var failure = SystemError("Name or service not known", code: ENOENT)
        for host in Socket.addresses(of: address.host) {
            var transport: Transport?
            do throws(SystemError) {
                let attempt = try connector.connect(host: host, port: address.port)
                transport = attempt
                try Socket.wait(for: POLLOUT, of: attempt.file, milliseconds: max(100, milliseconds))
                let code = Socket.pendingError(attempt.file)
                guard code == 0 else { throw SystemError("connect", code: code) }
                return attempt
            } catch {
                transport?.close()
                failure = error
            }
        }
        throw PrimaryLinkError(failure)
    }

    deinit { if !isReleased { transport.close() } }

    /// Passes the descriptor to the caller, with the bytes that were received but not used.
    func release() -> (transport: Transport, received: [UInt8]) {
        isReleased = true
        return (transport, received)
    }

    private func shakeHands(_ tls: TLSConnection) throws(PrimaryLinkError) {
        while true {
            do throws(TLSError) {
                if try tls.shakeHands(on: transport.file) { return }
            } catch {
                throw .tls(error)
            }
            try wait(for: tls.waitsForRoom ? POLLOUT : POLLIN)
        }
    }

    private func wait(for event: Int32) throws(PrimaryLinkError) {
        for _ in 0..<max(1, timeoutMilliseconds / 100) {
            do throws(SystemError) {
                return try Socket.wait(for: event, of: transport.file, milliseconds: 100)
            } catch {
                guard error.code == ETIMEDOUT else { throw .system(error) }
                guard isWanted() else { throw .stopped }
            }
        }
        throw .timeout
    }

    /// Sends an empty line once per second, so that the primary does not close the connection during a long loading.
    func keepAlive() {
        let now = Clock.coarseMonotonicMilliseconds()
        guard now - lastKeepAlive >= 1000 else { return }
        lastKeepAlive = now
        transport.offer("\n")
    }

    // MARK: Lines

    /// Sends a command and returns the line that answers it.
    func ask(_ words: String...) throws(PrimaryLinkError) -> String { try ask(words) }
    func ask(_ words: [String]) throws(PrimaryLinkError) -> String { try ask(words.map { Array($0.utf8) }) }

    func ask(_ words: [[UInt8]]) throws(PrimaryLinkError) -> String {
        do throws(SystemError) {
            try ChangeGroup.command(words).withBytes { (command) throws(SystemError) in
                try transport.sendAll(command, milliseconds: timeoutMilliseconds)
            }
        } catch {
            throw PrimaryLinkError(error)
        }
        return try line()
    }

    /// Returns the next line that is not empty. The primary sends empty lines while it prepares an answer.
    func line() throws(PrimaryLinkError) -> String {
        while true {
            if let end = received.firstIndex(of: UInt8(ascii: "\n")) {
                let line = received[..<end].filter { $0 != UInt8(ascii: "\r") }
                received.removeSubrange(...end)
                if !line.isEmpty { return String(decoding: line, as: UTF8.self) }
            } else {
                guard received.count < 64 << 10 else { throw .unexpected("more than 64 KB") }
                try receive()
            }
        }
    }

    private func receive() throws(PrimaryLinkError) {
        var buffer = [UInt8](repeating: 0, count: 64 << 10)
        while true {
            let count = transport.receive(into: &buffer)
            if count > 0 { return received += buffer[..<count] }
            if count == 0 { throw transport.tls?.error.map(PrimaryLinkError.tls) ?? .closed }
            switch errno {
            case EAGAIN: try wait(for: POLLIN)
            case EINTR: continue
            default: throw PrimaryLinkError(SystemError("recv"))
            }
        }
    }

    // MARK: Snapshots

    /// Receives `size` bytes, or everything before `endMark` if the size is not known.
    func receive(
        _ size: Int?,
        endMark: [UInt8],
        _ body: (Bytes) throws(PrimaryLinkError) -> Void
    ) throws(PrimaryLinkError) {
        var left = size ?? .max
        while left > 0 {
            if received.isEmpty { try receive() }
            if size == nil, received.count >= endMark.count, received.suffix(endMark.count) == endMark[...] {
                received.removeLast(endMark.count)
                try pass(received.count, to: body)
                return
            }
            // The end of the mark may not have arrived yet.
            let kept = size == nil ? min(received.count, endMark.count) : 0
            let count = min(left, received.count - kept)
            if count == 0 { try receive() } else { try pass(count, to: body) }
            left -= size == nil ? 0 : count
        }
    }

    private func pass(_ count: Int, to body: (Bytes) throws(PrimaryLinkError) -> Void) throws(PrimaryLinkError) {
        guard count > 0 else { return }
        defer { received.removeFirst(count) }
        try received.withBytes { (bytes) throws(PrimaryLinkError) in try body(bytes[0..<count]) }
    }
}

extension Configuration {
    /// The command that authenticates this node at another one (`masteruser`, `masterauth`); nil without a password.
    var authentication: [[UInt8]]? {
        guard !primaryPassword.isEmpty else { return nil }
        return [Array("AUTH".utf8)] + (primaryUser.isEmpty ? [] : [primaryUser]) + [primaryPassword]
    }
}
