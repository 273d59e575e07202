// The owner's end of a gateway link: keeps a remote session for each stream, and passes its bytes on.

internal import ApusCluster
internal import ApusEngine
internal import ApusProtocol
internal import ApusSystem

/// Thread: the worker's.
final class IncomingLink {
    /// The entry node sends pings. Without them, its remote sessions must not stay forever.
    private static let silenceMilliseconds: Int64 = 60_000
    /// After a change of the secret, the entry node has so long to finish its requests and to connect again.
    private static let graceMilliseconds: Int64 = 3000
    /// After so long without a ping, the entry node may have failed to pass invalidations on.
    private static let doubtMilliseconds: Int64 = 2000
    private static let malformedText = "ERR A node has not understood the gateway"

    let entry: NodeID
    let multiplexer: Multiplexer
    /// Whether the entry node runs on this machine.
    let isLocal: Bool
    private(set) var isClosed = false
    /// That of the entry node. It stays `first` if that is this worker.
    private(set) var version = LinkVersion.first

    @safe private unowned(unsafe) let gateway: Gateway
    private let isTrusted: () -> Bool
    private var remoteSessions: [UInt32: RemoteSession] = [:]
    private var heardAt: Int64
    private var trustedAt: Int64
    private var doubtedAt = Int64.min
    /// Whether the gateway visits it in each turn.
    var isActive = false

    /// - Parameter isTrusted: whether the secret that the entry node has proved is still valid.
    init(
        from entry: NodeID,
        _ multiplexer: Multiplexer,
        _ gateway: Gateway,
        isLocal: Bool,
        isTrusted: @escaping () -> Bool
    ) {
        self.entry = entry
        self.multiplexer = multiplexer
        self.gateway = gateway
        self.isTrusted = isTrusted
        self.isLocal = isLocal
        heardAt = gateway.now
        trustedAt = gateway.now
        multiplexer.onActivity = { [unowned self] in if !exchange(&isActive, with: true) { self.gateway.activate(self) }
        }
        multiplexer.send(.pong, LinkVersion.announcement)
    }

    var remoteSessionCount: Int { remoteSessions.count }

    func receive() {
        guard !isClosed else { return }
        do { try multiplexer.receive(handle) } catch { return close() }
        if multiplexer.link?.isClosed == true { close() }
    }

    func flush() {
        multiplexer.flush()
        if multiplexer.link?.isClosed == true { close() }
    }

    /// Called about ten times per second.
    func tick() {
        multiplexer.trimBuffers()
        guard multiplexer.link != nil else { return }
        if isTrusted() { trustedAt = gateway.now }
        if gateway.now - heardAt > Self.doubtMilliseconds, exchange(&doubtedAt, with: heardAt) != heardAt {
            for remote in remoteSessions.valuesByKey { remote.invalidateTarget(.all) }
        }
        if gateway.now - heardAt > Self.silenceMilliseconds {
            // This worker may have been the one that stood still.
            multiplexer.note(.readable)
            receive()
        }
        if gateway.now - heardAt > Self.silenceMilliseconds || gateway.now - trustedAt > Self.graceMilliseconds {
            close()
        }
    }

    func close() {
        guard !exchange(&isClosed, with: true) else { return }
        if let link = multiplexer.link { gateway.host.unwatch(link) }
        for remote in exchange(&remoteSessions, with: [:]).valuesByKey { remote.detach().map(gateway.host.close) }
        multiplexer.close()
    }

    /// Tells the entry node that a remote session has ended.
    func remove(_ remote: RemoteSession, _ ending: CloseReason) {
        remoteSessions[remote.number] = nil
        multiplexer.send(.close, on: remote.number, ending.encoded)
    }

    private func handle(_ frame: Frame) {
        heardAt = gateway.now
        // The frames of a stream that this node has ended may still arrive.
        let remote = remoteSessions[frame.stream]
        switch frame.kind {
        case .data:
            if let remote, remote.receive(frame.payload), let session = remote.session {
                gateway.host.remoteIsReadable(session)
            }
        case .profile:
            adopt(ClientProfile(frame.payload), for: remote ?? RemoteSession(frame.stream, on: self, gateway.host))
        case .options: remote?.router?.options = RemoteOptions(frame.payload)
        case .hangUp: remote?.session?.hasHungUp = true
        case .time: gateway.clock.observe(frame)
        case .resume: remote?.resume()
        case .unwatch: remote?.session.map(gateway.executor.unwatch)
        case .script: if remote != nil { gateway.executor.core.scripts.remember(frame.payload) }
        case .findScripts where multiplexer.isBackedUp:
            multiplexer.send(.close, on: frame.stream, CloseReason.lost(reason: "its link is full").encoded)
        case .findScripts:
            let sources = ScriptSearch.answer(to: frame.payload, from: gateway.executor.core.scripts)
            multiplexer.send(.data, on: frame.stream, sources)
        case .close: remoteSessions.removeValue(forKey: frame.stream)?.detach().map(gateway.host.close)
        case .ping:
            if !frame.payload.isEmpty { version = LinkVersion(announced: frame.payload) }
            if version >= .third { multiplexer.clock = gateway.clock }
            if !multiplexer.isFull { multiplexer.send(.pong) }
        case .subscribe, .track:
            do throws(MalformedMessage) {
                if frame.kind == .track {
                    remote?.apply(try RemoteTracking(frame.payload))
                } else {
                    remote?.apply(try SubscriptionChange(frame.payload))
                }
            } catch {
                if let remote { refuse(remote, Self.malformedText) }
            }
        case .invalidate: remote?.invalidateTarget(InvalidatedKeys(frame.payload))
        case .pong, .publish, .age, .lostTarget: break
        }
    }

    private func adopt(_ profile: ClientProfile?, for remote: RemoteSession) {
        guard let profile else { return refuse(remote, Self.malformedText) }
        do throws(SessionRefusal) {
            remote.attach(try gateway.host.admit(remote, profile), on: gateway.executor)
            remoteSessions[remote.number] = remote
            remote.clientID = profile.clientID
        } catch {
            refuse(remote, error.text)
        }
    }

    private func refuse(_ remote: RemoteSession, _ error: String) {
        remove(remote, .refused(error: error))
        remote.detach().map(gateway.host.close)
    }
}
