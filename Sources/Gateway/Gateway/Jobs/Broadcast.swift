// Sends a command to all shards or all members, and merges the replies.
//
// A shard is asked for a certain set of slots, and answers only if it owns exactly these. The job is done when it has
// an answer for each shard of one slot map. So each slot counts once, also during a failover or a move.

internal import ApusCluster
internal import ApusCommands
internal import ApusProtocol
internal import ApusTransactions

final class Broadcast: GatewayJob {
    enum Scope {
        case shards
        /// The shards that answer within a moment.
        case reachableShards
        /// The members that answer within a moment.
        case members
        /// Like `members`, but without the replicas that are known to stall, which can fetch the result later.
        case responsiveMembers
        case myself
    }

    private enum Recipient: Hashable {
        case shard(SlotDigest)
        case member(NodeID)
    }

    private enum Outcome {
        case answered([UInt8])
        case failed(GatewayError)
        /// The recipient is not essential, and could not be reached.
        case leftOut
    }

    private struct Exchange {
        var retries: Retries
        /// Set while the request is on its way.
        var stream: LinkStream?
        var outcome: Outcome?

        var reply: [UInt8]? { if case .answered(let reply) = outcome { reply } else { nil } }
        var failure: GatewayError? { if case .failed(let error) = outcome { error } else { nil } }
    }

    /// How long a recipient that is not essential may take to become reachable.
    private static let momentMilliseconds: Int64 = 1000

    private let request: [UInt8]
    private let scope: Scope
    private var coversDatabase = false
    private let merge: ReplyMerge
    private let writes: Bool
    private let blocks: Bool
    private var attempts: [Recipient: Exchange] = [:]
    private var startTime: Int64?
    private var wordCount = 0
    /// The reply that CLIENT UNBLOCK has chosen.
    private var unblockingReply: String?
    /// The recipients of the last topology. This node is the first member.
    private var recipients: [(name: Recipient, member: SlotMap.Member?, slot: Int?)] = []
    private var topology: Topology?

    convenience init(_ request: ParsedRequest, to scope: Scope, _ merge: ReplyMerge) {
        let command = request.command
        self.init(
            request.bytes.array,
            to: scope,
            merge,
            writes: command.mayChangeAnything,
            blocks: command.flags.contains(.blocking)
        )
        coversDatabase = command.coversDatabase
        wordCount = request.arguments.count
    }

    init(_ request: [UInt8], to scope: Scope, _ merge: ReplyMerge, writes: Bool = false, blocks: Bool = false) {
        self.request = request
        self.scope = scope
        self.merge = merge
        self.writes = writes
        self.blocks = blocks
    }

    /// The replies that have arrived, and the number of recipients without one.
    var results: (replies: [[UInt8]], missingCount: Int) {
        let replies = recipients.compactMap { attempts[$0.name]?.reply }
        return (replies, recipients.count - replies.count)
    }

    func advance(_ client: Forwarder, _ reply: ReplyBuffer) -> Bool {
        if blocks { blockIfDue(client) }
        if let unblockingReply {
            reply.append(unblockingReply)
            return true
        }
        guard exchange(client) else { return false }
        var replies = results.replies
        let isPartial = writes && attempts.values.contains { $0.reply?.withBytes { !$0.isError } == true }
        let refusal = isPartial ? replies.first { $0.withBytes { $0.isError } } : nil
        if let error = failure ?? refusal?.withBytes({ GatewayError(reply: $0) }) {
            client.gateway.write(error, isPartial: isPartial, to: reply)
            return true
        }
        if replies.isEmpty { replies = [Array("-CLUSTERDOWN No node serves slots\r\n".utf8)] }
        if merge == .minimum, hasLostWrites(client) { replies.append(Array(zeros.utf8)) }
        replies.withEachBytes { merge.write($0, to: reply) }
        return true
    }

    /// A blocked client that hangs up loses its next commands, and WAIT often has nothing to wait for.
    private func blockIfDue(_ client: Forwarder) {
        let time = (startTime ?? client.gateway.now) + 50
        if client.gateway.now >= time { client.noteBlocked() } else { client.wake(at: time) }
    }

    /// The error that says the most. That of a shard whose slots have changed since counts, too.
    private var failure: GatewayError? {
        let failures = attempts.values.compactMap(\.failure)
        return failures.first(where: \.isUnknownOutcome) ?? failures.first
    }

    /// Whether a node that has taken writes of the client is no primary any more. The replicas of its successor prove
    /// nothing about these writes.
    private func hasLostWrites(_ client: Forwarder) -> Bool {
        defer { client.writtenNodes = [] }
        return !client.writtenNodes.allSatisfy(client.gateway.topology.isPrimary)
    }

    /// The reply of WAIT or WAITAOF if nothing is confirmed. WAITAOF has two counts, and one argument more.
    private var zeros: String { wordCount > 3 ? "*2\r\n:0\r\n:0\r\n" : ":0\r\n" }

    func stopWaiting(error: String?) { unblockingReply = error.map { "-\($0)\r\n" } ?? zeros }

    func end(_ client: Forwarder) {
        for attempt in attempts.values { attempt.stream?.abandon() }
    }

    /// Returns whether each recipient has answered, has failed or was left out.
    func exchange(_ client: Forwarder) -> Bool {
        let gateway = client.gateway
        let start = startTime ?? gateway.now
        startTime = start
        if topology !== gateway.topology { listRecipients(gateway.topology) }
        for (name, attempt) in attempts where attempt.stream != nil {
            var attempt = attempt
            collect(&attempt, of: name, client)
            attempts[name] = attempt
        }
        // The shard of a failed write may have other slots by now, and must not get the write again.
        guard failure == nil else { return attempts.values.allSatisfy { $0.stream == nil } }
        for recipient in recipients {
            var attempt = attempts[recipient.name] ?? Exchange(retries: Retries(at: start))
            guard attempt.stream == nil, attempt.outcome == nil else { continue }
            send(&attempt, to: recipient, since: start, client)
            attempts[recipient.name] = attempt
        }
        return (failure != nil || recipients.allSatisfy { attempts[$0.name]?.outcome != nil })
            && attempts.values.allSatisfy { $0.stream == nil }
    }

    private func listRecipients(_ topology: Topology) {
        self.topology = topology
        switch scope {
        case .shards, .reachableShards:
            recipients = topology.shards.map { (.shard($0.slots), topology.map.member($0.primary), $0.firstSlot) }
        case .responsiveMembers:
            recipients = topology.map.members.filter { !$0.isStallingReplica }.map { (.member($0.id), $0, nil) }
        case .members, .myself:
            recipients = topology.map.members.prefix(scope == .myself ? 1 : .max).map { (.member($0.id), $0, nil) }
        }
    }

    private func send(
        _ attempt: inout Exchange,
        to recipient: (name: Recipient, member: SlotMap.Member?, slot: Int?),
        since start: Int64,
        _ client: Forwarder
    ) {
        let gateway = client.gateway
        if scope != .shards {
            let link = recipient.member.map(gateway.link)
            guard let link, !link.hasFailed, !link.isSilent, gateway.now - start < Self.momentMilliseconds else {
                return attempt.outcome = .leftOut
            }
            guard link.takesRequests else { return client.wake(at: gateway.now + 1) }
        }
        if let slot = recipient.slot {
            switch attempt.retries.nextAction(for: slot, client, failsFast: coversDatabase && client.isInCache) {
            case .send: break
            case .wait: return
            case .giveUp(let error):
                return attempt.outcome = scope == .shards ? .failed(error) : .leftOut
            }
        }
        // A stream may still owe the reply for the slots that its node had before. That reply wakes the client.
        guard let stream = recipient.member.flatMap({ client.stream(to: $0.index) }),
            !attempts.values.contains(where: { $0.stream === stream })
        else { return }
        var options = RemoteOptions()
        if case .shard(let slots) = recipient.name { options.expectedSlots = slots }
        stream.prepare(options)
        request.withBytes(stream.queue)
        stream.flush()
        attempt.stream = stream
        stream.owesWork = true
        if writes, scope == .shards { client.noteWrite(on: stream.node) }
    }

    private func collect(_ attempt: inout Exchange, of name: Recipient, _ client: Forwarder) {
        guard let stream = attempt.stream else { return }
        let gateway = client.gateway
        if scope == .shards, let slot = recipients.first(where: { $0.name == name })?.slot {
            stream.abandonIfUnresponsive(
                slot: slot,
                attempt.retries,
                failsFast: coversDatabase && client.isInCache,
                gateway
            )
        } else if stream.link.isSilent {
            stream.abandon(because: stream.link.problem)
        }
        guard let event = stream.nextEvent() else { return }
        // The time for which WAIT has blocked is no wait for a primary.
        if blocks, !event.isRedirect { attempt.retries = Retries(at: gateway.now) }
        switch event {
        case .reply(let range) where blocks && stream.received[range].errorKind == .roleChange:
            attempt.retries.note("its primary has changed", gateway)
        case .reply(let range): attempt.outcome = .answered(stream.received[range].array)
        case .notice(.redirect(let redirect)): attempt.retries.note(redirect, followsHint: false, gateway)
        case .end(.lost(let reason)) where !writes: attempt.retries.note(reason, gateway)
        case .end(.lost(let reason)): attempt.outcome = .failed(.unknownOutcome(reason: reason))
        case .end(.refused(let error)) where scope == .shards:
            attempt.outcome = .failed(.passed(error))
        case .end, .notice:
            stream.abandon()
            attempt.outcome = .leftOut
        }
        if case .member = name, attempt.outcome == nil { attempt.outcome = .leftOut }
        attempt.stream = nil
        stream.owesWork = false
        stream.discardReplies()
    }
}

extension LinkStream.Event {
    fileprivate var isRedirect: Bool { if case .notice(.redirect) = self { true } else { false } }
}
