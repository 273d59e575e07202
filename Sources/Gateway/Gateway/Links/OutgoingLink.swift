// The entry node's end of a gateway link: connects, greets, watches for silence, and connects again after a failure.

internal import ApusCluster
internal import ApusEngine
internal import ApusLink
internal import ApusProtocol
internal import ApusSystem
internal import ApusTransactions

/// Each worker has at most one to each member. Thread: the worker's.
final class OutgoingLink {
    private enum State {
        /// No connection is made before this time.
        case closed(until: Int64)
        /// Until the owner's first frame.
        case opening(Multiplexer, since: Int64)
        case open(Multiplexer)
    }

    /// A link that has been quiet for so long gets a ping. If that has no answer for as long again, the link is silent.
    private static let quietMilliseconds: Int64 = 500
    /// A node counts as down when it has been silent, or has refused its slots, for so long.
    private static let downMilliseconds: Int64 = 1000
    private static let recheckMilliseconds: Int64 = 100
    private static let longestPingPause: Int64 = 1000
    private static let idlePingPause: Int64 = 10_000
    private static let openingMilliseconds: Int64 = 5000
    /// A silent link ends after `gateway-timeout`, but not before this time.
    private static let leastSilenceMilliseconds: Int64 = 10_000
    private static let unusedMilliseconds: Int64 = 60_000
    /// After so many greetings in a row that the other end has refused, commands do not wait for the link.
    private static let refusalLimit = 3

    let node: NodeID
    let token: Poller.Token
    /// Whether a ping has been without an answer for some time. The link then takes no new requests, whose outcome
    /// would be unknown if the owner has died.
    private(set) var isSilent = false
    /// Whether the last connection or attempt has failed.
    private(set) var hasFailed = false
    /// Whether it has failed because the node is silent. Such a node may still run.
    var hasTimedOut: Bool { hasFailed && failure == Self.silence }
    private static let silence = "it does not answer"
    /// Whether the node has had slots, and has lost all of them.
    var isReplaced = false
    /// Whether it has not answered since `probe`. It takes no requests meanwhile.
    private(set) var isProbed = false
    /// Whether the gateway visits it in each turn.
    var isActive = false
    /// That of the owner, while the link is open.
    private(set) var version = LinkVersion.latest

    @safe private unowned(unsafe) let gateway: Gateway
    private var state = State.closed(until: 0) { didSet { watchActivity() } }
    private var address = SocketAddress.inProcess
    private var greeting: (any LinkGreeting)?
    /// Whether a node has answered on this connection. A proxy before a dead node accepts and closes without a word.
    private var isGreeted = false
    /// The ticks for which the link has wanted to close, because it is unused, or a new one must show the present secret.
    private var retiringTickCount = 0
    private var streams: [UInt32: LinkStream] = [:]
    private var lastStream: UInt32 = 0
    private var failure = "it is being connected"
    private var failureCount = 0
    private var closedAt: Int64 = 0
    private var refusalCount = 0
    private var heardAt: Int64
    private var usedAt: Int64
    private var pingedAt: Int64?
    private(set) var roundTrip = RoundTripMeter()
    /// When a signature was last wrong.
    private var damagedAt: Int64?
    private var nextPingTime: Int64 = 0
    /// The times of the first and the last of the node's recent answers that it cannot serve its slots.
    private var outage: ClosedRange<Int64>?

    /// - Parameter own: the end of a link without a socket, if `node` is this one.
    init(to node: NodeID, token: Poller.Token, own: Multiplexer? = nil, _ gateway: Gateway) {
        self.node = node
        self.token = token
        self.gateway = gateway
        heardAt = gateway.now
        usedAt = gateway.now
        if let own { state = .open(own) }
        watchActivity()
    }

    private func watchActivity() {
        multiplexer?.onActivity = { [unowned self] in if !exchange(&isActive, with: true) { gateway.activate(self) } }
        multiplexer?.onActivity()
    }

    var multiplexer: Multiplexer? {
        switch state {
        case .closed: nil
        case .opening(let multiplexer, _), .open(let multiplexer): multiplexer
        }
    }

    var isOpen: Bool { if case .open = state { true } else { false } }
    /// A retiring link pauses for one tick in ten. So it runs dry, but a long command does not stop the others.
    var takesRequests: Bool {
        isOpen && !isSilent && !isProbed && (retiringTickCount == 0 || retiringTickCount % 10 != 1)
    }
    /// Also true for a primary without slots, which may import keys.
    var leadsToPrimary: Bool {
        gateway.topology.isPrimary(node) || gateway.topology.map.members.contains { $0.id == node && $0.primary == nil }
    }
    /// The age of the present attempt to connect.
    var openingMilliseconds: Int64? { if case .opening(_, let since) = state { gateway.now - since } else { nil } }
    /// Whether it is being opened without an earlier failure, for less time than makes an open link silent.
    var isConnecting: Bool { !hasFailed && openingMilliseconds ?? .max < 2 * Self.quietMilliseconds }
    /// Whether the node is known not to answer. A lost connection is no proof until the next attempt has failed, too.
    var isDown: Bool {
        guard !isOpen else { return isSilent && gateway.now - (pingedAt ?? gateway.now) >= Self.downMilliseconds }
        guard hasTimedOut || hasFailed && failureCount >= 2 else { return false }
        // The node may have returned, so a new attempt gets some time. After a recent failure, that time is short.
        let isRecent = gateway.now - closedAt < 2 * Self.downMilliseconds
        return openingMilliseconds ?? .max >= (isRecent ? Self.recheckMilliseconds : Self.downMilliseconds)
    }
    /// Whether waiting for the link is useless.
    var isRefused: Bool { refusalCount >= Self.refusalLimit }
    /// Why the link takes no requests, or has ended.
    var problem: String {
        "the node at bus address \(address.description) cannot be used: \(isSilent ? Self.silence : failure)"
    }

    /// Notes that the node cannot serve its slots. Returns whether that has lasted longer than a planned failover does.
    func noteOutage() -> Bool {
        let now = gateway.now
        let start = outage.flatMap { now - $0.upperBound <= 2 * Self.downMilliseconds ? $0.lowerBound : nil } ?? now
        outage = min(start, now)...now
        return now - start >= Self.downMilliseconds
    }

    // MARK: Streams

    /// - Precondition: the link takes requests.
    func openStream(for forwarder: Forwarder) -> LinkStream {
        guard case .open(let multiplexer) = state else { preconditionFailure("the link is not open") }
        repeat { lastStream &+= 1 } while lastStream == 0 || streams[lastStream] != nil
        let stream = LinkStream(lastStream, on: self, multiplexer, for: forwarder)
        streams[lastStream] = stream
        forwarder.didOpen(stream)
        return stream
    }

    /// Opens a stream whose bytes do not belong to the client's job.
    func openFeed(for forwarder: Forwarder) -> LinkStream {
        let stream = openStream(for: forwarder)
        stream.isFeed = true
        return stream
    }

    func remove(_ stream: LinkStream) {
        streams[stream.number] = nil
        usedAt = gateway.now
    }

    // MARK: Opening and closing

    /// Begins to connect, unless there is a connection, or the last attempt has just failed.
    func connect(to member: SlotMap.Member) {
        usedAt = gateway.now
        guard case .closed(let time) = state, gateway.now >= time else { return }
        address = SocketAddress(host: member.host, port: member.busPort)
        do throws(SystemError) {
            let (link, greeting) = try gateway.host.openLink(to: member, token: token)
            greeting.firstBytes.withBytes(link.output.append)
            state = .opening(Multiplexer(link), since: gateway.now)
            self.greeting = greeting
        } catch {
            close(because: error.reason)
        }
    }

    func close(because reason: String) {
        if let link = multiplexer?.link { gateway.host.unwatch(link) }
        multiplexer?.close()
        hasFailed = retiringTickCount == 0
        failure = reason
        (failureCount, closedAt) = (failureCount + 1, gateway.now)
        state = .closed(until: gateway.now + min(500, 5 << min(failureCount, 7)))
        isGreeted = false
        refusalCount = 0
        greeting = nil
        pingedAt = nil
        (isSilent, isProbed) = (false, false)
        retiringTickCount = 0
        for stream in exchange(&streams, with: [:]).valuesByKey { stream.didEnd(.lost(reason: problem)) }
    }

    // MARK: Events

    func handle(_ readiness: Poller.Readiness) {
        guard let multiplexer, let link = multiplexer.link else { return }
        if link.isConnecting {
            guard !readiness.isDisjoint(with: [.writable, .failed]) else { return }
            link.finishConnecting()
            if link.isClosed { return close(because: link.failure?.reason ?? "") }
        }
        // A link with TLS sends its handshake when it is read.
        multiplexer.note(isOpen ? readiness : readiness.union(.readable))
        receive()
    }

    func receive() {
        guard let multiplexer else { return }
        if let greeting, !greeting.isComplete, let link = multiplexer.link {
            multiplexer.read()
            if !link.unread.isEmpty { isGreeted = true }
            guard let answer = greeting.answer(to: link.unread.array) else { return refuse() }
            link.take(byteCount: link.unread.count)
            answer.withBytes(link.output.append)
            if greeting.isComplete, case .opening(_, let since) = state, let signed = greeting.connectionForFrames() {
                state = .opening(Multiplexer(signed), since: since)
            }
        } else {
            var ending: String?
            do { try multiplexer.receive { handle($0, ending: &ending) } } catch {
                ending = "it has sent invalid bytes"
            }
            if let ending { return close(because: ending) }
        }
        checkConnection()
    }

    func flush() {
        multiplexer?.flush()
        // The replies that have arrived before the end still count.
        if multiplexer?.link?.isClosed == true { handle(.readable) }
    }

    private func checkConnection() {
        guard let error = multiplexer?.link?.failure else { return }
        if isOpen || !isGreeted { close(because: error.reason) } else { refuse() }
        guard case .malformed = error else { return }
        // A read that is repeated would probably be changed again.
        if let former = exchange(&damagedAt, with: gateway.now), gateway.now - former < gateway.timeout {
            refusalCount = Self.refusalLimit
        }
    }

    private func refuse() {
        let count = refusalCount + 1
        close(because: "it refuses gateway links. All members need this version of Apus, and the same cluster-secret")
        refusalCount = count
    }

    private func handle(_ frame: Frame, ending: inout String?) {
        heardAt = gateway.now
        pingedAt = nil
        if isSilent || isProbed { gateway.linkDidOpen() }
        (isSilent, isProbed) = (false, false)
        switch frame.kind {
        case .data: streams[frame.stream]?.receive(frame.payload)
        case .invalidate, .track, .lostTarget: streams[frame.stream]?.receive(frame)
        case .time: gateway.clock.observe(frame)
        case .age:
            guard let age = KeyAge(frame.payload) else { return ending = "it has sent invalid bytes" }
            streams[frame.stream]?.note(age)
        case .publish where isOpen:
            // The client may have left meanwhile.
            var reader = WireReader(frame.payload)
            guard let channel = try? reader.string(), let message = try? reader.string() else {
                return ending = "it has sent invalid bytes"
            }
            gateway.executor.broker.publishRelayed(message, to: channel)
            streams[frame.stream]?.didRelayMessage(to: channel)
        case .close where frame.stream == 0:
            if case .lost(let reason) = CloseReason(frame.payload) { ending = reason }
        case .close: streams.removeValue(forKey: frame.stream)?.didEnd(CloseReason(frame.payload))
        case .pong:
            roundTrip.notePong(at: gateway.executor.host.monotonicNanoseconds)
            guard case .opening(let multiplexer, _) = state else { break }
            guard greeting?.isOwnerTrusted != false else {
                return ending = "its certificate has none of the tls-cluster-names"
            }
            version = LinkVersion(announced: frame.payload)
            roundTrip = RoundTripMeter()
            if version != .first { ping(on: multiplexer, LinkVersion.announcement) }
            if version >= .third { multiplexer.clock = gateway.clock }
            state = .open(multiplexer)
            hasFailed = false
            failureCount = 0
            refusalCount = 0
            gateway.linkDidOpen()
        default: ending = "it has sent an unexpected frame"
        }
    }

    // MARK: Time

    private func ping(on multiplexer: Multiplexer, _ payload: [UInt8] = []) {
        roundTrip.notePing(at: gateway.executor.host.monotonicNanoseconds)
        multiplexer.send(.ping, payload)
    }

    /// Asks the owner for a sign of life, after a time with rare pings.
    func probe() {
        guard case .open(let multiplexer) = state, multiplexer.link != nil, !isSilent else { return }
        (isProbed, pingedAt) = (true, pingedAt ?? gateway.now)
        ping(on: multiplexer)
    }

    /// Called about ten times per second.
    func tick() {
        switch state {
        case .closed: break
        case .opening(_, let since):
            if gateway.now - since > 2 * Self.quietMilliseconds {
                hasFailed = true
                failure = Self.silence
            }
            if gateway.now - since > Self.openingMilliseconds { close(because: failure) }
        case .open(let multiplexer):
            multiplexer.trimBuffers()
            guard multiplexer.link != nil else { return }
            let isRetiring =
                greeting?.isOutdated == true || streams.isEmpty && gateway.now - usedAt > Self.unusedMilliseconds
            retiringTickCount = isRetiring ? retiringTickCount + 1 : 0
            if isRetiring, !streams.values.contains(where: \.owesWork) {
                return close(because: "it is being connected")
            }
            watchForSilence(on: multiplexer)
        }
    }

    private func watchForSilence(on multiplexer: Multiplexer) {
        guard pingedAt != nil else {
            guard !gateway.isIdle || gateway.now - heardAt >= Self.idlePingPause else { return }
            // The owner must hear of this node, too, even if it sends messages all the time.
            guard
                gateway.now - heardAt >= Self.quietMilliseconds || gateway.now >= nextPingTime
                    || gateway.waitSharing.hasManyClients
            else { return }
            pingedAt = gateway.now
            nextPingTime = gateway.now + Self.longestPingPause
            return ping(on: multiplexer)
        }
        // This worker may have been the one that stood still.
        handle(.readable)
        guard let pingedAt, gateway.now - pingedAt >= Self.quietMilliseconds else { return }
        guard gateway.now - pingedAt < max(gateway.timeout, Self.leastSilenceMilliseconds) else {
            return close(because: Self.silence)
        }
        let wasSilent = exchange(&isSilent, with: true)
        for stream in streams.valuesByKey where stream.owesWork || !wasSilent { stream.alertClient() }
    }
}

extension LinkError {
    fileprivate var reason: String {
        switch self {
        case .system(let error): error.reason
        case .tls(let error): error.description
        case .malformed: "its bytes were changed on their way"
        default: "the connection was closed"
        }
    }
}
