// The entry node's end of a stream: sends the requests of one client to one owner, and collects the replies.

internal import ApusCluster
internal import ApusEngine
internal import ApusProtocol
internal import ApusSystem

/// Thread: the worker's.
final class LinkStream: StreamEnd {
    enum Event {
        /// The place of a reply in `received`.
        case reply(Range<Int>)
        case notice(RemoteNotice)
        /// Comes after all complete replies, and then again at each call.
        case end(CloseReason)
    }

    /// The memory of a stream at rest, with its entries in tables.
    static let ownByteCount = 700

    let number: UInt32
    let link: OutgoingLink
    var waitsForRoom = false
    /// Whether a job waits for a reply that the owner is working on, and not just for a key or a message.
    var owesWork = false
    /// Whether it is the client's lasting stream for commands on this node. Only that one tracks keys.
    var isOrdinary = false
    var isFeed = false
    /// The least `KeyAge` of each slot in the present `ReadRound`.
    var ages: [Int: UInt32] = [:]
    /// The bytes that were removed from the start of `received`.
    private(set) var discardedCount = 0

    private let multiplexer: Multiplexer
    private let linkToken: Poller.Token
    /// Nil after the end.
    private var forwarder: Forwarder?
    private var ending: CloseReason?
    private let unsent = ReplyBuffer(capacity: ReplyBuffer.restingCapacity)
    private let input = ReplyBuffer(capacity: ReplyBuffer.restingCapacity)
    private var scanner = ReplyScanner()
    /// `Session.profileVersion` when the owner got the last profile.
    private var profileVersion: Int?
    private var hasToldHangUp = false
    private var options = RemoteOptions()

    init(_ number: UInt32, on link: OutgoingLink, _ multiplexer: Multiplexer, for forwarder: Forwarder) {
        self.number = number
        (self.link, linkToken) = (link, link.token)
        self.multiplexer = multiplexer
        self.forwarder = forwarder
    }

    var node: NodeID { link.node }
    var isOpen: Bool { ending == nil }
    var hasProfile: Bool { profileVersion != nil }
    var hasNews: Bool { !input.isEmpty || !isOpen }
    var isBackedUp: Bool { multiplexer.isBackedUp }

    // MARK: Sending

    /// Brings the remote session up to date. The stream must owe no reply.
    ///
    /// - Parameter version: the version of RESP, if it is not that of the client.
    func prepare(_ options: RemoteOptions = RemoteOptions(), version: UInt8? = nil) {
        guard let forwarder else { return }
        if profileVersion != forwarder.session.profileVersion {
            var profile = forwarder.profile
            if let version { profile.version = version }
            if link.version < .third { profile.clientID = 0 }
            profileVersion = forwarder.session.profileVersion
            send(.profile, profile.encoded)
        }
        var options = options
        if link.version >= .third, !isFeed {
            (options.commandNumber, options.isRepeated) = (forwarder.splitCommandNumber, forwarder.repeatsReads)
        }
        if exchange(&self.options, with: options) != options { send(.options, options.encoded) }
        if forwarder.session.hasHungUp { tellHangUp() }
        if forwarder.session.cachesKeys, isOrdinary, let tracking = forwarder.session.tracking {
            forwarder.feeds?.tracking?.prepare(self, tracking)
        }
    }

    func tellHangUp() {
        guard link.version != .first, !exchange(&hasToldHangUp, with: true) else { return }
        send(.hangUp)
    }

    /// Whether the owner has a request, and ends the stream itself if that has to wait.
    var isWatchedByOwner: Bool { isOpen && owesWork && hasToldHangUp && !link.isSilent }

    /// Notes that the last requests may have changed the remote session's profile.
    func forgetProfile() { profileVersion = nil }

    func send(_ kind: Frame.Kind, _ payload: [UInt8] = []) { if isOpen { multiplexer.send(kind, on: number, payload) } }

    /// Adds requests, which leave with `flush`.
    func queue(_ requests: Bytes) { unsent.append(requests) }
    func queue(_ write: (ReplyBuffer) -> Void) { write(unsent) }

    func flush() {
        guard isOpen, !unsent.isEmpty else { return }
        unsent.didSend(multiplexer.send(unsent.unsent, on: number, of: self))
        unsent.shrinkIfEmpty()
    }

    func linkHasRoom() { flush() }

    // MARK: Receiving

    /// The bytes since the last `discardReplies`. They move when more arrive.
    var received: Bytes { input.unsent }

    func receive(_ bytes: Bytes) {
        // A long string gets its room at once, because each step of growth is a copy.
        if scanner.expectedEnd > input.count + bytes.count {
            input.reserve(min(scanner.expectedEnd - input.count, 1 << 29) + Multiplexer.portion)
        }
        input.append(bytes)
        forwarder?.didReceive(byteCount: isFeed ? 0 : bytes.count, over: isFeed ? nil : linkToken)
    }

    func receive(_ frame: Frame) { forwarder?.didReceive(frame, on: self) }

    func note(_ age: KeyAge) { ages[age.slot] = min(ages[age.slot] ?? .max, age.microseconds) }

    func didRelayMessage(to channel: Bytes) {
        guard let forwarder else { return }
        forwarder.hasPublished = true
        forwarder.gateway.executor.broker.notePublication(to: channel.array, by: forwarder.session)
    }

    func nextEvent() -> Event? {
        let range: Range<Int>?
        do { range = try scanner.next(in: received) } catch { return endAtInvalidReply() }
        guard let range else { return ending.map(Event.end) }
        guard received[range.lowerBound] == RemoteNotice.typeByte else { return .reply(range) }
        guard let notice = RemoteNotice(received[range].headLine) else { return endAtInvalidReply() }
        if case .redirect = notice {
            // The remote session drops all bytes up to this frame, also the beginning of a long request.
            unsent.clear()
            unsent.shrinkIfEmpty()
            send(.resume)
        }
        return .notice(notice)
    }

    private func endAtInvalidReply() -> Event? {
        abandon(because: "a node has sent an invalid reply")
        return ending.map(Event.end)
    }

    /// Removes the replies that `nextEvent` has returned.
    func discardReplies() { discard(upTo: scanner.start) }

    /// Removes the first of them.
    func discard(upTo end: Int) {
        input.didSend(end)
        scanner.drop(end)
        discardedCount += end
        input.shrinkIfEmpty()
    }

    /// Moves the first reply to the empty buffer `reply`, and copies only what has followed it.
    func moveReply(byteCount: Int, to reply: ReplyBuffer) {
        assert(reply.isEmpty)
        let (version, restCount) = (reply.version, input.count - byteCount)
        reply.append(received[byteCount..<input.count])
        reply.exchange(with: input)
        reply.rewind(to: reply.mark - restCount)
        reply.version = version
        scanner.drop(byteCount)
        discardedCount += byteCount
    }

    // MARK: Ending

    func alertClient() { forwarder?.alert() }

    /// The owner or the link has ended the stream.
    func didEnd(_ ending: CloseReason) {
        self.ending = ending
        if owesWork { forwarder?.awaitedLink = linkToken }
        forwarder.take()?.streamDidEnd(ending)
    }

    /// Ends the stream and its remote session. Requests without a reply may or may not have run.
    func abandon(because reason: String = "") {
        guard isOpen else { return }
        send(.close)
        ending = .lost(reason: reason)
        if owesWork { forwarder?.awaitedLink = linkToken }
        forwarder = nil
        link.remove(self)
    }
}
