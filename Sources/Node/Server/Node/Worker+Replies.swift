// Sends replies: writes them at once if the socket takes them, keeps the rest, and enforces the output limits.

internal import ApusCommands
internal import ApusConfiguration
package import ApusEngine
package import ApusProtocol
internal import ApusSystem
internal import Glibc

extension Worker {
    /// Sends the replies of a run. Bytes that the socket does not take are kept until it does.
    ///
    /// - Parameter mayWait: whether the replies may wait until the other clients of this turn have been served.
    func sendReplies(to client: Client, mayWait: Bool) {
        let reply = executor.reply
        guard !reply.isEmpty || client.pending != nil || reply.hasOverflowed else { return }
        if client.obstacles.contains(.killed) {
            reply.clear()
            return close(client)
        }
        if exceedsOutputLimit(to: client) {
            let settings = executor.settings
            let isEvicted = reply.hasOverflowed && settings.replyByteLimit(of: client) < settings.outputByteLimit
            reply.clear(keeping: 0)  // Frees the buffer, because such a large reply is rare.
            if isEvicted { noteEviction(of: client) } else { noteOutputLimit(client) }
            return close(client)
        }
        client.keepPushes()
        if mustHoldReplies(with: executor.replyContent) {
            let followsOthers = client.pending != nil
            client.keep(allOf: reply)
            reply.clear()
            return hold(client, with: executor.replyContent, followsOthers: followsOthers)
        }
        if mayWait, gainsFromWaiting(client) {
            client.keep(reply.unsent)
            reply.clear()
            return makeReady(client)
        }
        if client.pending == nil {
            guard write(reply, of: client) else {
                reply.clear()  // The buffer serves all clients of the worker.
                return close(client)
            }
            if reply.isEmpty { return }
        }
        client.keep(reply.unsent)
        reply.clear()
        flush(client)
    }

    /// Sends the replies that other nodes have given to a client of the gateway. They have waited for their quorum there.
    func send(forwarded reply: ReplyBuffer, to client: Client) {
        if !client.hasOutput, !client.isOutputHeld, !write(reply, of: client) { return close(client) }
        guard !reply.isEmpty else { return }
        client.keep(allOf: reply)
        if client.held == nil { flush(client) }
    }

    package func sendAtOnce(_ parts: [Bytes], to session: Session, beforeChange: Bool) -> Int {
        // The change may have to reach the disk or replicas first, and its messages the clients of other workers.
        if beforeChange, replyGate.isOn || node.workers.count > 1 { return 0 }
        guard let client = session as? Client, client.isPlain, !client.hasOutput, client.held == nil,
            client.deferredPushes == nil, !client.isReplica, !client.sendsChanges, !mustHoldReplies(with: .data)
        else { return 0 }
        // After an error, the whole reply takes the usual way, which closes the connection.
        let count = max(0, Socket.send(parts, to: client.file))
        traffic.noteWrite(byteCount: count)
        client.sentByteCount &+= Int64(count)
        return count
    }

    /// Larger replies are always sent at once, because waiting needs a copy.
    private static let longestWaitingReply = 16 << 10

    /// Whether the replies should leave at the end of this turn.
    ///
    /// With TLS and some commands, a run takes so long that an application with many connections falls asleep between
    /// two replies. The worker then pays for waking it each time. Replies that leave together wake it only once.
    ///
    /// A client that caches keys must get the invalidations for its own changes together with their replies. Otherwise
    /// it could read the old value from its cache after the reply.
    @inline(__always)
    private func gainsFromWaiting(_ client: Client) -> Bool {
        (client.isEncrypted || client.cachesKeys || hasRunLong(client))
            && client.pending == nil && !client.isRemote
            && executor.reply.count <= Self.longestWaitingReply && !client.isReplica && !client.sendsChanges
    }

    /// Whether the run has ended with a script, or with a slow command that uses no data, such as INFO.
    @inline(__always)
    private func hasRunLong(_ client: Client) -> Bool {
        guard let last = client.lastCommand else { return false }
        return last.flags.contains(.runsScript) || !last.usesData && !last.flags.contains(.fast)
    }

    /// Sends the replies that wait for the end of the turn, because the connection may not last that long.
    func sendWaitingReplies(to client: Client) {
        if client.isReady, !client.isClosed, executor.session !== client { flush(client) }
    }

    package func sendAllWaitingReplies() { for client in Array(clients.all) { sendWaitingReplies(to: client) } }

    /// Writes pending replies and then messages until the socket takes no more, unless the replies are held.
    ///
    /// - Parameter inPieces: whether large replies may leave over several turns. They do so only while the client
    ///   waits for them, because the replies of a pipeline would grow faster than they leave.
    package func flush(_ client: Client, inPieces: Bool = false) {
        guard client.hasOutput, !client.isOutputHeld else { return }
        if client.cachesKeys, client.pending != nil { client.keepPushes() }  // They leave with one system call.
        if let pending = client.pending {
            let isSplit =
                inPieces && pending.count > Self.pieceByteCount && client.isPlain && client.input.isEmpty
                && !client.isPeerClosed
            guard isSplit ? writePiece(of: pending, client) : write(pending, of: client) else { return close(client) }
            if pending.isEmpty { client.pending = nil }
        }
        if client.pending == nil, !writePushes(of: client) { return close(client) }
        guard !client.hasOutput else {
            checkOutputLimit(client)
            return noteMemory(of: client)
        }
        noteMemory(of: client)
        client.softLimitSince = nil
        if client.obstacles.contains(.closing), !client.awaitsReply { close(client) }
    }

    /// Writes until the buffer is empty or the socket is full. Returns false if the connection is broken.
    @inline(__always)
    private func write(_ buffer: ReplyBuffer, of client: Client) -> Bool {
        while !buffer.isEmpty {
            let bytes = buffer.unsent
            guard let count = transmit(bytes, to: client) else { return false }
            buffer.didSend(count)
            // The socket is full if it did not take all bytes.
            if count < bytes.count { return true }
        }
        return true
    }

    /// The kernel needs about a tenth of a millisecond to send so many bytes. A socket may take twenty times as many.
    private static let pieceByteCount = 128 << 10

    /// Like `write`, but stops after a piece, and continues in the next turn, so that other clients need not wait.
    private func writePiece(of buffer: ReplyBuffer, _ client: Client) -> Bool {
        guard let count = transmit(buffer.unsent[0..<Self.pieceByteCount], to: client) else { return false }
        buffer.didSend(count)
        // Only a socket that was full reports by itself that it takes more.
        return count < Self.pieceByteCount || poller.renew(client.file, token: client.token)
            || write(buffer, of: client)
    }

    /// Like `write`, for the messages of a client.
    private func writePushes(of client: Client) -> Bool {
        while !client.pushes.isEmpty {
            let (sent, offered) = pushBatch.withNextBytes(of: client) { (transmit($0, to: client), $0.count) }
            guard let sent else { return false }
            client.pushes.removeFirst(byteCount: sent)
            if sent < offered { break }
        }
        return true
    }

    /// Sends bytes. Returns the number of bytes that the socket has taken; nil if the connection is broken.
    /// While received requests have yet to run, a broken connection drops the bytes instead.
    @inline(__always)
    func transmit(_ bytes: Bytes, to client: Client) -> Int? {
        // A command during which the node has ended may have seen a stand-in for a lost value.
        if executor.settings.hasColdValues, hasEnded { return nil }
        while true {
            let count = client.send(bytes)
            guard count > 0 else {
                if count < 0, errno == EINTR { continue }
                if count < 0, errno == EAGAIN { return 0 }
                return outlivesBrokenConnection(client) ? bytes.count : nil
            }
            traffic.noteWrite(byteCount: count)
            client.sentByteCount &+= Int64(count)
            // Confirmations to another node do not prove that it is alive.
            if !client.sendsChanges { client.lastInteraction = executor.now }
            return count
        }
    }

    /// A request of the gateway may be with a job, or still in the socket. So only the end of the input closes such a client.
    @inline(never)
    private func outlivesBrokenConnection(_ client: Client) -> Bool {
        guard client.forwarder != nil, !client.obstacles.contains(.closing) else { return client.hasDeferredRequests }
        if !client.isPeerClosed { client.peerDidClose() }
        client.isReadable = true
        makeReady(client)
        return true
    }

    /// Whether the replies of the run and the pending ones exceed `outputByteLimit`. This includes bytes that the
    /// socket could take at once, because all replies stay in memory until the run ends.
    @inline(__always)
    private func exceedsOutputLimit(to client: Client) -> Bool {
        executor.reply.hasOverflowed
            || client.pendingByteCount + executor.reply.unsent.count > executor.settings.outputByteLimit
    }

    /// Closes a client whose pending output exceeds `client-output-buffer-limit`. A client that has never logged in may
    /// only have the minimum, so that it cannot fill the memory with errors that it does not read.
    func checkOutputLimit(_ client: Client) {
        let limit = configuration.clientOutputBufferLimits[client.outputClass]
        let size = client.pendingByteCount
        guard size > ExecutionSettings.minimumOutputByteLimit else { return }
        var isOver = !client.hasHadAccess || limit.hardBytes > 0 && size > limit.hardBytes
        if limit.softBytes > 0, size > limit.softBytes {
            let since = client.softLimitSince ?? executor.now
            client.softLimitSince = since
            if executor.now - since > Int64(limit.softSeconds) * 1000 { isOver = true }
        } else {
            client.softLimitSince = nil
        }
        guard isOver else { return }
        noteOutputLimit(client)
        close(client)
    }

    func noteOutputLimit(_ client: Client) {
        traffic.noteDisconnection(for: .output)
        if client.isSubscriber, !client.isRemote { housekeeping.slowReaders.noteClosing(at: executor.now) }
        node.log.warning(
            "Client \(client.description(for: node.log)) scheduled to be closed ASAP for overcoming of output buffer limits."
        )
    }

    /// Sends bytes that are not a reply, such as MONITOR's lines.
    func deliver(_ bytes: [UInt8], to id: Int64) {
        guard let client = clients[id] else { return }
        bytes.withBytes { client.keep($0) }
        flush(client)
    }
}
