// A client: a session with its connection.

internal import ApusCluster
internal import ApusCommands
package import ApusEngine
internal import ApusGateway
internal import ApusProtocol
package import ApusSystem
internal import Glibc

/// One connected client.
///
/// Thread: its worker's, which is always the same.
package final class Client: Session {
    let transport: Transport
    let isEncrypted: Bool
    /// Whether the client has a socket without TLS. Most test only this flag, which needs no reference counting.
    let isPlain: Bool
    package let peer: SocketAddress
    package let local: SocketAddress
    package let isUnixSocket: Bool

    var isReadable = false
    var isPeerClosed = false
    /// Whether a short read may leave bytes in the socket, because a read stops at TCP urgent data.
    var hasSentUrgentData = false
    /// Whether the last run has ended before the end of its input.
    var wasInterrupted = false
    var agendaEntry = Agenda.Entry()
    var isClosed = false
    /// Replies that the socket did not take at once, or that are held back.
    var pending: ReplyBuffer?
    /// The conditions for sending the pending replies; nil if they need not wait.
    var held: HeldReplies?
    var timer = RequestTimer()
    var pushEntry = PushBatch.Entry()
    /// Messages that follow `pending`.
    var pushes = PushQueue()
    /// Invalidations and other messages that must follow a reply that is not complete yet.
    var deferredPushes: ReplyBuffer?
    /// When the pending output first passed the soft limit, in steady milliseconds.
    var softLimitSince: Int64?
    /// The number of the client's bytes that its worker is handling in the read buffer, without a copy in `input`.
    var borrowedByteCount = 0
    /// The memory that the client uses, as its worker counted it last.
    var countedByteCount = 0
    /// The part of `countedByteCount` that must evict no key: moving keys, and the buffers of the gateway.
    var countedMoveByteCount = 0

    package var libraryName: [UInt8] = []
    package var libraryVersion: [UInt8] = []
    /// The lists of names that HIMPORT has prepared.
    package var fieldsets = Fieldsets() { didSet { profileDidChange() } }
    var isMonitor = false
    /// An offset in the change log after the client's last change.
    package var changeOffset: Int64 = 0
    package var role = Role.ordinary
    var censusEntry = ClientCensus.Entry()
    /// Whether `enable-debug-command` allows DEBUG to the client. Updated when the configuration changes.
    var isDebugger = false
    /// Whether the connection counts towards `maxclients`. One on a spare place does not.
    var hasPlace = true
    /// Whether the client wants MOVING before its gateway closes (CLIENT MAINT_NOTIFICATIONS).
    var wantsMaintenanceNotifications = false

    var lastInteraction: Int64
    var receivedByteCount: Int64 = 0
    var sentByteCount: Int64 = 0

    init(
        id: Int64,
        worker: Int,
        transport: Transport,
        peer: SocketAddress,
        local: SocketAddress,
        isUnixSocket: Bool,
        view: ClientView? = nil,
        now: Int64,
        isAuthenticated: Bool
    ) {
        self.transport = transport
        isEncrypted = transport.tls != nil
        isPlain = transport.tls == nil
        self.peer = peer
        self.local = local
        self.isUnixSocket = isUnixSocket
        lastInteraction = now
        super.init(
            id: id,
            worker: worker,
            view: view ?? ClientView(usesTLS: transport.tls != nil, isIPv6: local.host.contains(":")),
            now: now,
            isAuthenticated: isAuthenticated
        )
    }

    /// Creates a remote session, which has the addresses of the entry node's client.
    init(id: Int64, worker: Int, _ remote: RemoteSession, _ profile: ClientProfile, now: Int64) {
        transport = Transport(file: -1)
        isEncrypted = false
        isPlain = false
        isUnixSocket = false
        peer = profile.peer
        local = profile.local
        role = .remote(remote)
        lastInteraction = now
        super.init(id: id, worker: worker, view: ClientView(usesTLS: profile.usesTLS, isIPv6: false), now: now)
    }

    package override var address: String { isUnixSocket ? "\(local.host):0" : peer.description }
    package override var monitorAddress: String { isUnixSocket ? "unix:\(local.host)" : address }
    package override var mayDebug: Bool { isDebugger }
    package override func summary(now: Int64) -> String { line(now: now) }
    var localAddress: String { isUnixSocket ? "\(local.host):0" : local.description }
    /// Whether the client connected over the Unix socket or from a loopback address.
    package var isLocal: Bool { (isUnixSocket || peer.isLoopback) && remote?.isOfLocalNode != false }

    package var hasOutput: Bool { pending != nil || !pushes.isEmpty }
    var pendingByteCount: Int { (pending?.count ?? 0) + pushes.byteCount + (deferredPushes?.count ?? 0) }
    /// The memory of the output. A shared message counts in full for each client that has not received it.
    var outputMemoryByteCount: Int {
        (pending?.allocatedByteCount ?? 0) + pushes.byteCount + (deferredPushes?.allocatedByteCount ?? 0)
    }

    /// Whether the client waits for keys, for replicas, for the disk or for changed conditions, as INFO and CLIENT LIST
    /// show it. A client that only waits for a partition does not count: its command has not begun, and begins soon.
    var isBlocked: Bool {
        switch suspension {
        case .keys, .postponed(.conditions), .postponed(.pause), .postponed(.lock): true
        case .parts: waitsForConfirmation
        case .forwarded: waitsElsewhere
        case .postponed(.busy), .postponed(.disk), .longCommand, .stalled, nil: false
        }
    }

    /// Whether a remote session runs nothing until its link has taken more replies. An entry node always reads.
    var waitsForLink: Bool { (pending?.count ?? 0) > RemoteSession.windowByteCount && remote != nil }

    /// Whether requests have arrived that must still run, even if their replies cannot be sent any more.
    var hasDeferredRequests: Bool {
        wasInterrupted && !input.isEmpty && !obstacles.contains(.closing) && !isReplica && !sendsChanges
    }

    @inline(never)
    func peerDidClose() {
        isPeerClosed = true
        hasHungUp = !sendsChanges
        forwarder?.clientDidHangUp()
    }

    /// Whether the connection may be closed as soon as the peer has stopped sending. Held replies, and commands that
    /// wait only for a partition or for other threads, are finished first. Others end after `graceMilliseconds`.
    var endsWithPeer: Bool {
        switch suspension {
        case .keys, nil: held == nil
        // On the gateway, a planned failover must not drop the write of a program that closes at once.
        case .postponed(.pause): held == nil && !isRouted
        case .parts: waitsForConfirmation || waitsOnlyForQuery
        case .forwarded: waitsElsewhere && held == nil
        case .postponed(.busy), .postponed(.disk), .postponed(.conditions), .postponed(.lock), .longCommand, .stalled:
            false
        }
    }

    /// A search can take long, and has no effect but its reply.
    private var waitsOnlyForQuery: Bool {
        lastCommand?.flags.contains(.readonly) == true && input.isEmpty && held == nil
    }

    /// Whether a forwarded command waits for keys or replicas.
    private var waitsElsewhere: Bool { if case .gateway(let forwarder) = role { forwarder.isBlocked } else { false } }

    /// Whether the client is in a blocking command, such as BLPOP.
    var waitsForData: Bool {
        switch suspension {
        case .keys: true
        case .forwarded: waitsElsewhere
        default: false
        }
    }

    /// Whether the client waits in WAIT, WAITAOF or SHUTDOWN.
    var waitsForConfirmation: Bool {
        guard case .parts = suspension, let command = lastCommand else { return false }
        // As in Redis, SHUTDOWN lacks the flag `blocking`.
        return command.flags.contains(.blocking) || command.name == "shutdown"
    }

    var file: Int32 { transport.file }

    @inline(__always)
    func receive(into room: UnsafeMutableRawPointer, capacity: Int) -> Int {
        guard !isPlain else { return unsafe recv(file, room, capacity, 0) }
        return unsafe remote?.receive(into: room, capacity: capacity)
            ?? transport.receive(into: room, capacity: capacity)
    }

    @inline(__always)
    func send(_ bytes: Bytes) -> Int {
        guard !isPlain else { return unsafe Glibc.send(file, bytes.base, bytes.count, Int32(MSG_NOSIGNAL)) }
        return remote?.send(bytes) ?? transport.send(bytes)
    }

    /// Adds the bytes of `reply` to `pending`. If nothing is pending, a large reply is moved instead of copied.
    func keep(allOf reply: ReplyBuffer) {
        guard !hasOutput, reply.count > 64 * 1024 else { return keep(reply.unsent) }
        let buffer = ReplyBuffer(capacity: 64)
        buffer.exchange(with: reply)
        buffer.limit = .max
        pending = buffer
    }

    /// Keeps `bytes` until the socket takes more.
    func keep(_ bytes: Bytes) {
        guard !bytes.isEmpty else { return }
        keepPushes()
        pendingBuffer(for: bytes.count).append(bytes)
    }

    /// Copies the waiting messages to `pending`, because a reply will follow them.
    @inline(__always)
    func keepPushes() {
        if !pushes.isEmpty { pushes.move(to: pendingBuffer(for: pushes.byteCount)) }
    }

    /// Makes the next replies go to `pending`, and not straight to the socket.
    func queueOutput() { _ = pendingBuffer(for: 0) }

    /// Whether no output may leave now.
    var isOutputHeld: Bool {
        if isRouted, case .gateway(let forwarder) = role, forwarder.holdsOutput { return true }
        return held != nil
    }

    /// Returns `pending`, and creates it if necessary.
    private func pendingBuffer(for byteCount: Int) -> ReplyBuffer {
        let buffer = pending ?? ReplyBuffer(capacity: max(256, byteCount))
        pending = buffer
        return buffer
    }

    func discardOutput() {
        pending = nil
        pushes.removeAll()
    }
}

/// A client's token for the poller is its address. The worker's list keeps the client alive while its socket is
/// watched.
extension Client {
    var token: Poller.Token { unsafe UInt64(UInt(bitPattern: Unmanaged.passUnretained(self).toOpaque())) }

    /// - Precondition: the worker still lists the token's client.
    static func of(_ token: Poller.Token) -> Client {
        unsafe Unmanaged<Client>.fromOpaque(UnsafeRawPointer(bitPattern: UInt(token)).unsafelyUnwrapped)
            .takeUnretainedValue()
    }
}
