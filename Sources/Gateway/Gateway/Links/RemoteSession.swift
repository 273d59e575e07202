// The owner's end of a stream. For the worker it takes the place of a socket, so a remote session is served like any
// client.

internal import ApusCluster
package import ApusEngine
package import ApusProtocol
internal import Glibc

/// The error for a client whose remote session cannot be admitted.
package struct SessionRefusal: Error {
    let text: String

    package init(_ text: String) { self.text = text }
}

/// Thread: the worker's.
package final class RemoteSession: StreamEnd {
    /// The late reply with which a wait for keys ends. It shows no data.
    package static let readyNotice = RemoteNotice.ready.encoded
    /// The session stops running requests while more bytes of replies wait for the link.
    package static let windowByteCount = 512 << 10

    let number: UInt32
    /// Whether the entry node runs on this machine.
    package let isOfLocalNode: Bool
    var waitsForRoom = false
    package private(set) var session: Session?
    private(set) var router: RemoteRouter?
    private var executor: Executor?
    /// The id of the client on the entry node.
    package internal(set) var clientID: Int64 = 0

    /// Nil after the end.
    private var link: IncomingLink?
    @safe private unowned(unsafe) let host: any GatewayHost
    /// The entry node bounds it, because it sends one `Batch` at a time.
    private let inbox = ReplyBuffer(capacity: ReplyBuffer.restingCapacity)
    /// Whether requests are dropped, because they must not overtake one that has got a `Redirect`.
    private var isDropping = false
    /// The messages that leave ahead of the held reply. The entry node waits for that reply before it commits more.
    private var commits: [CommittedMessages] = []

    init(_ number: UInt32, on link: IncomingLink, _ host: any GatewayHost) {
        self.number = number
        self.link = link
        self.host = host
        isOfLocalNode = link.isLocal
    }

    // MARK: For the worker

    /// Whether a command about the whole cluster must answer with this node's share.
    package var wantsShare: Bool { router?.options.wantsShare == true }
    var isAtEntryNode: Bool { link?.entry == executor?.slotMap?.ownID }

    /// The memory of the requests that the worker has not read yet.
    package var inputByteCount: Int { inbox.allocatedByteCount - ReplyBuffer.restingCapacity }

    /// Like `recv`.
    package func receive(into room: UnsafeMutableRawPointer, capacity: Int) -> Int {
        guard !inbox.isEmpty else { return Self.wouldBlock() }
        let count = min(capacity, inbox.count)
        unsafe inbox.unsent[0..<count].copy(to: room)
        inbox.didSend(count)
        inbox.shrinkIfEmpty()
        return count
    }

    /// Like `send`. If it takes only a part, the host learns when the link has room again.
    package func send(_ bytes: Bytes) -> Int {
        guard let link else { return bytes.count }
        if !commits.isEmpty { relayCommits() }
        let count = link.multiplexer.send(bytes, on: number, of: self)
        return count > 0 ? count : Self.wouldBlock()
    }

    /// Drops the requests that follow, until the entry node has seen the `Redirect`.
    package func dropRequests() {
        isDropping = true
        inbox.clear()
        inbox.shrinkIfEmpty()
    }

    /// Tells the entry node that the worker closes the remote session. Only the first call counts.
    package func end(_ ending: CloseReason) {
        link?.remove(self, ending)
        _ = detach()
    }

    private static func wouldBlock() -> Int {
        errno = EAGAIN
        return -1
    }

    // MARK: For the link

    func attach(_ session: Session, on executor: Executor) {
        assert(self.session ?? session === session)
        self.session = session
        self.executor = executor
        router = router ?? RemoteRouter(session, on: executor)
        router?.remote = self
        session.router = router
    }

    /// Returns the session, which the caller must close.
    func detach() -> Session? {
        invalidateTarget(.all)
        link = nil
        for commit in exchange(&commits, with: []) { executor?.broker.publishWhenSafe(commit) }
        router.take()?.remote = nil
        return session.take()
    }

    /// Sends a frame ahead of the replies that have not left yet.
    func send(_ kind: Frame.Kind, _ payload: [UInt8] = []) { link?.multiplexer.send(kind, on: number, payload) }

    /// An entry node that takes no invalidations loses the session, and then empties the cache of its client.
    func send(_ keys: InvalidatedKeys) {
        guard link?.multiplexer.isBackedUp == true, let session else { return send(.invalidate, keys.encoded) }
        end(.lost(reason: "its invalidations were not taken"))
        host.close(session)
    }

    /// Lets the entry node publish a message, before it gets the reply. All messages of a client then begin on one
    /// node, and so keep their order. Returns false if the entry node cannot.
    func relay(_ message: Bytes, to channel: Bytes) -> Bool {
        guard let link, canRelay(byteCount: channel.count + message.count) else { return false }
        var writer = WireWriter()
        writer.string(channel)
        writer.string(message)
        link.multiplexer.send(.publish, on: number, writer.bytes)
        return true
    }

    /// Like `relay`, but the messages wait for the reply. The worker sends that only when their commit is safe.
    func relayWithReply(_ commit: CommittedMessages) -> Bool {
        let publications = commit.messages.map(\.publication)
        guard publications.allSatisfy({ canRelay(byteCount: $0.channel.count + $0.message.count) }) else {
            return false
        }
        commits.append(commit)
        return true
    }

    private func canRelay(byteCount: Int) -> Bool { link?.version ?? .first != .first && byteCount < 1 << 31 }

    private func relayCommits() {
        for publication in exchange(&commits, with: []).flatMap(\.messages).map(\.publication) {
            publication.channel.withBytes { channel in publication.message.withBytes { _ = relay($0, to: channel) } }
        }
    }

    /// Returns whether the bytes were kept.
    func receive(_ bytes: Bytes) -> Bool {
        if !isDropping { inbox.append(bytes) }
        return !isDropping
    }

    func resume() { isDropping = false }

    func linkHasRoom() { session.map(host.remoteIsWritable) }

    // MARK: Feeds

    func apply(_ change: SubscriptionChange) {
        guard let session, let executor else { return }
        // The confirmation takes the way of the messages, and so comes after those that were published before.
        let (frame, id) = (PushedFrame(encoded: Array(":\(change.serial)\r\n".utf8)), session.id)
        executor.core.post(
            .performWithoutKeys { if let session = $0.host.session(id) { $0.host.push(frame, to: session) } },
            to: session.worker
        )
        for (topic, count) in change.counts { executor.broker.subscribe(session, to: topic, weight: count) }
    }

    func apply(_ new: RemoteTracking) {
        guard let session, let tracker = executor?.tracker else { return }
        let tracking: Tracking? =
            switch new {
            case .off: nil
            // No CLIENT CACHING arrives here, so OPTIN remembers nothing.
            case .reads(let remembers, let skips):
                Tracking([remembers ? [] : .optIn, skips ? .noLoop : []], target: nil, prefixes: [])
            case .prefixes(let prefixes, let skips):
                Tracking([.broadcast, skips ? .noLoop : []], target: nil, prefixes: prefixes)
            case .redirects(let id):
                Tracking(
                    .optIn,
                    target: SessionAddress(worker: host.worker(ofTrackingTarget: id) ?? session.worker, id: id),
                    prefixes: []
                )
            }
        if let present = session.tracking, tracking?.prefixes.starts(with: present.prefixes) == false {
            tracker.setTracking(nil, for: session)
        }
        tracker.setTracking(tracking, for: session)
        if new.needsConfirmation { send(.track) }
    }

    /// Does nothing unless the session `redirects`.
    func invalidateTarget(_ keys: InvalidatedKeys) {
        if let session, session.tracking?.target != nil { executor?.tracker.push(invalidated: keys.keys, for: session) }
    }
}
