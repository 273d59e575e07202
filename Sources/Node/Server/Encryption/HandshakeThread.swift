// Runs the TLS handshakes of incoming connections.
//
// A handshake takes about a millisecond of CPU, and anybody can ask for one. So workers and the cluster's thread get an
// incoming TLS connection only when its handshake is complete.
//
// Nearly all of that CPU goes into the answer to the first bytes. So these wait in a queue, and all other events come
// first. In a storm, the newest are answered first, because the oldest clients are about to give up.

internal import ApusConfiguration
internal import ApusEngine
internal import ApusSystem
internal import Glibc

/// Memory: owns each descriptor until its handshake is complete. Thread: its own, except for `accept`.
final class HandshakeThread: @unchecked Sendable {
    private enum Stage: Sendable { case silent, queued, begun }

    private struct Handshake: Sendable {
        let file: Int32
        let tls: TLSConnection
        /// Monotonic milliseconds.
        let deadline: Int64
        let limit: Int
        let done: @Sendable (Transport) -> Void
        var stage = Stage.silent
    }

    private static let timeoutMilliseconds: Int64 = 10_000
    /// A storm begins when the first handshake of the queue has waited so long.
    private static let stormMilliseconds: Int64 = 250

    private let credentials: CredentialStore
    private let log: Log
    private let poller: Poller
    private let mailbox: Mailbox<Handshake>
    /// Tokens increase, so the smallest one belongs to the oldest handshake.
    private var handshakes: [Poller.Token: Handshake] = [:]
    private var oldestToken: Poller.Token = 1
    private var nextToken: Poller.Token = 1
    /// The handshakes whose first bytes have arrived, with the time of that. Some may have ended.
    private var queue: ArraySlice<(token: Poller.Token, time: Int64)> = []
    /// The most handshakes that may be incomplete.
    private var limit = 0

    /// Starts the thread. Returns nil if the system refuses.
    init?(_ credentials: CredentialStore, _ lifecycle: Lifecycle, log: Log) {
        (self.credentials, self.log) = (credentials, log)
        guard let poller = Poller() else { return nil }
        self.poller = poller
        mailbox = Mailbox { poller.wake() }
        guard lifecycle.start("tls-handshake", interrupt: { poller.wake() }, { [self] in run(lifecycle) }) else {
            return nil
        }
    }

    deinit {
        var mail: [Handshake] = []
        mailbox.takeAll(swapping: &mail)
        for handshake in mail + handshakes.values { close(handshake.file) }
    }

    /// Calls `done` on the handshake thread after a successful handshake, and closes `file` otherwise. The receiver
    /// must read once without an event, because the first data may have come with the handshake.
    ///
    /// - Parameter limit: the most handshakes that may be incomplete. The oldest ones make room for new ones.
    func accept(
        _ file: Int32,
        _ authentication: TLSSettings.Authentication,
        limit: Int,
        done: @escaping @Sendable (Transport) -> Void
    ) {
        guard let context = credentials.current?.server,
            let tls = try? TLSConnection(context, as: .server(authentication))
        else { return _ = close(file) }
        let deadline = Clock.coarseMonotonicMilliseconds() + Self.timeoutMilliseconds
        mailbox.post(Handshake(file: file, tls: tls, deadline: deadline, limit: limit, done: done))
    }

    private func run(_ lifecycle: Lifecycle) {
        var mail: [Handshake] = []
        while !lifecycle.hasEnded {
            mailbox.takeAll(swapping: &mail)
            mail.forEach(begin)
            mail.removeAll(keepingCapacity: true)
            dropOldest()
            let maySleep = queue.isEmpty && mailbox.prepareToSleep()
            let count = poller.wait(milliseconds: !maySleep ? 0 : handshakes.isEmpty ? -1 : 500)
            mailbox.didWake()
            for index in 0..<count {
                if let (token, readiness) = poller.event(at: index) { handle(token, readiness) }
            }
            answerNext()
        }
    }

    private func handle(_ token: Poller.Token, _ readiness: Poller.Readiness) {
        guard let stage = handshakes[token]?.stage else { return }
        guard stage != .begun else { return advance(token) }
        guard !readiness.contains(.peerClosed), !readiness.contains(.failed) else {
            return drop(token, because: "the client has left")
        }
        guard stage == .silent, readiness.contains(.readable) else { return }
        handshakes[token]?.stage = .queued
        queue.append((token, Clock.coarseMonotonicMilliseconds()))
    }

    private func answerNext() {
        while let first = queue.first, handshakes[first.token] == nil { queue.removeFirst() }
        while let last = queue.last, handshakes[last.token] == nil { queue.removeLast() }
        guard let first = queue.first else { return queue = [] }
        let isStorm = Clock.coarseMonotonicMilliseconds() - first.time > Self.stormMilliseconds
        let token = isStorm ? queue.removeLast().token : queue.removeFirst().token
        handshakes[token]?.stage = .begun
        advance(token)
    }

    private func begin(_ handshake: Handshake) {
        guard poller.watch(handshake.file, token: nextToken) else { return _ = close(handshake.file) }
        Socket.sendSmallPackets(handshake.file)
        handshakes[nextToken] = handshake
        nextToken += 1
        limit = handshake.limit
    }

    private func advance(_ token: Poller.Token) {
        guard let handshake = handshakes[token] else { return }
        do throws(TLSError) {
            if try handshake.tls.shakeHands(on: handshake.file) {
                handshakes[token] = nil
                poller.unwatch(handshake.file)
                handshake.done(Transport(file: handshake.file, tls: handshake.tls))
            } else if handshake.tls.hasMoreInput {
                drop(token, because: "TLS handshake is too large: over \(RecordStream.bytesPerOperation >> 10) KiB")
            }
        } catch {
            drop(token, because: error.description)
        }
    }

    /// Ends the handshakes that take too long or exceed the limit.
    private func dropOldest() {
        let now = Clock.coarseMonotonicMilliseconds()
        while oldestToken < nextToken {
            if let oldest = handshakes[oldestToken], oldest.deadline > now, handshakes.count <= limit { return }
            drop(oldestToken, because: "TLS handshake is too slow")
            oldestToken += 1
        }
    }

    private func drop(_ token: Poller.Token, because reason: String) {
        guard let file = handshakes.removeValue(forKey: token)?.file else { return }
        log.verbose("Error accepting a connection from \(Socket.peer(of: file)?.description ?? "?"): \(reason)")
        close(file)
    }
}
