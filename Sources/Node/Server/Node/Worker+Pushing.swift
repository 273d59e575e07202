// Sends messages of channels and invalidations to the clients of this worker.
//
// Most of the cost is one system call for each subscriber. So after a batch for many subscribers, the worker serves
// other clients for as long as the batch has taken, up to 10 ms. Messages that arrive meanwhile are sent together. The
// more is published, the fewer system calls a message needs.

package import ApusCluster
internal import ApusConfiguration
package import ApusEngine
internal import ApusProtocol
internal import ApusSystem

extension Worker {
    /// Sends a message to a client with the next batch.
    package func push(_ frame: PushedFrame, to session: Session) {
        guard let client = session as? Client, !client.isClosed else { return }
        pushBatch.add(client)
        if client.deferredPushes != nil || hasIncompleteReply(client) {
            let deferred = client.deferredPushes ?? ReplyBuffer(capacity: 256)
            frame.bytes(version: client.version).withBytes { deferred.append($0) }
            client.deferredPushes = deferred
        } else {
            client.pushes.append(frame.bytes(version: client.version))
        }
        if client.pendingByteCount > Self.uncheckedByteCount { applyHardLimit(to: client) }
    }

    /// Up to this size, a client's output is compared with its limit only when the batch is sent.
    private static let uncheckedByteCount = 1 << 20

    /// Closes a client whose output exceeds the hard limit, because a single batch could fill the memory.
    private func applyHardLimit(to client: Client) {
        let limit = configuration.clientOutputBufferLimits[client.outputClass].hardBytes
        guard limit > 0, client.pendingByteCount > limit, !client.isStalled else { return }
        flush(client)
        if !client.isClosed { checkOutputLimit(client) }
    }

    /// Whether commands have run whose replies the client gets only later. A message must not overtake the reply to
    /// SUBSCRIBE, and an invalidation must not overtake the old value.
    private func hasIncompleteReply(_ client: Client) -> Bool {
        switch client.suspension {
        case .parts: !client.waitsForConfirmation
        case .longCommand, .stalled: true
        case .keys, .postponed, .forwarded, nil: false
        }
    }

    /// Sends the messages that have waited for a reply.
    func pushDeferred(to client: Client) {
        guard let deferred = client.deferredPushes, !hasIncompleteReply(client) else { return }
        client.deferredPushes = nil
        client.keep(allOf: deferred)
        pushBatch.add(client)
    }

    /// Sends the messages that wait, unless the last batch was large and has just ended.
    func sendPushes() {
        guard timeToNextPushes == 0 else { return }
        guard pushBatch.isLarge else {
            pushBatch.endPause()
            return sendBatch()
        }
        let start = Clock.monotonicNanoseconds()
        sendBatch()
        pushBatch.pause(afterBatchFrom: start, to: Clock.monotonicNanoseconds())
    }

    /// The time until the next batch may be sent, in nanoseconds.
    var timeToNextPushes: Int64 { pushBatch.remainingPause(at: Clock.monotonicNanoseconds()) }

    private func sendBatch() {
        while let client = pushBatch.next() {
            if client.deferredPushes != nil, !client.isClosed {
                checkOutputLimit(client)
                noteMemory(of: client)
            }
            flush(client)
        }
    }

    package func session(_ id: Int64) -> Session? { clients[id] }

    package func publishOnBus(_ publication: Publication, sharded: Bool) {
        node.cluster?.tell(byteCount: publication.channel.count + publication.message.count) {
            $0.state.publish(publication, sharded: sharded, at: $0.now)
        }
    }

    package var isBusCongested: Bool { node.cluster.map { $0.mailbox.isCrowded || $0.hasLaggingLink } ?? false }

    package func isBusCongested(for channel: [UInt8]) -> Bool {
        node.cluster.map { $0.mailbox.isCrowded || $0.isLagging(for: channel) } ?? false
    }

    package func askForMessages(prefixes: [[UInt8]], then ticket: Ticket) {
        node.cluster?.tell { $0.widenChannelFilter(by: ChannelFilter(prefixes: prefixes), then: ticket) }
    }
}
