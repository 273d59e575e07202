// Sends a command to all shards or all members, and merges the replies.
//
// A shard is asked for a certain set of slots, and answers only if it owns exactly these. The job is done when it has
// an answer for each shard of one slot map. So each slot counts once, also during a failover or a move.

internal import ApusCluster
internal import ApusCommands
internal import ApusEngine
internal import ApusProtocol

final class Broadcast: Job {
    enum Audience {
        case shards
        /// The shards that answer within a moment.
        case reachableShards
        /// The members that answer within a moment.
        case members
        case myself
    }

    private enum Recipient: Hashable {
        case shard(SlotDigest)
        case member(NodeID)
    }

    private struct Attempt {
        var retries: Retries
        /// Set while the request is on its way.
        var circuit: Circuit?
        /// Nil for a recipient that was left out.
        var result: Result<[UInt8], Failure>??
    }

    private struct Failure: Error { let error: GatewayError }

    /// How long a recipient that is not essential may take to become reachable.
    private static let momentMilliseconds: Int64 = 1000

    private let request: [UInt8]
    private let audience: Audience
    private let merge: ReplyMerge
    private let (writes, blocks): (Bool, Bool)
    private var attempts: [Recipient: Attempt] = [:]
    private var startTime: Int64?
    private var wordCount = 0
    /// Set by CLIENT UNBLOCK, to its error if it wants one.
    private var unblocking: String??
    /// The recipients of the last topology. This node is the first member.
    private var recipients: [(name: Recipient, member: SlotMap.Member?, slot: Int?)] = []
    private var topology: Topology?

    convenience init(_ request: ParsedRequest, to audience: Audience, _ merge: ReplyMerge) {
        let command = request.command
        self.init(
            request.bytes.array,
            to: audience,
            merge,
            writes: command.mayChangeAnything,
            blocks: command.flags.contains(.blocking)
        )
        wordCount = request.arguments.count
    }

    init(_ request: [UInt8], to audience: Audience, _ merge: ReplyMerge, writes: Bool = false, blocks: Bool = false) {
        (self.request, self.audience, self.merge, self.writes, self.blocks) = (request, audience, merge, writes, blocks)
    }

    /// The replies that have arrived, and the number of recipients without one.
    var results: (replies: [[UInt8]], missingCount: Int) {
        let replies = recipients.compactMap { try? attempts[$0.name]?.result??.get() }
        return (replies, recipients.count - replies.count)
    }

    func advance(_ client: Forwarder, _ reply: ReplyBuffer) -> Bool {
        if blocks { client.noteBlocked() }
        if let unblocking {
            if let error = unblocking { reply.error(error) } else { reply.append(zeros) }
            return true
        }
        guard exchange(client) else { return false }
        var replies = results.replies
        let isPartial = writes && replies.contains { $0.withBytes { !$0.isError } }
        for recipient in recipients {
            switch attempts[recipient.name]?.result ?? nil {
            case .failure(let failure): reply.error(client.gateway.text(of: failure.error, isPartial: isPartial))
            case .success(let answer) where isPartial && answer.withBytes({ $0.isError }):
                reply.error(client.gateway.text(of: .passed(answer.withBytes { $0.headLine.text }), isPartial: true))
            default: continue
            }
            return true
        }
        if replies.isEmpty { replies = [Array("-CLUSTERDOWN No node serves slots\r\n".utf8)] }
        if merge == .minimum, hasLostWrites(client) { replies.append(Array(zeros.utf8)) }
        let joined = ReplyBuffer(capacity: max(64, replies.reduce(0) { $0 + $1.count }))
        for part in replies { part.withBytes(joined.append) }
        var end = 0
        let parts = replies.map { part in
            end += part.count
            return joined.unsent[(end - part.count)..<end]
        }
        withExtendedLifetime(joined) { merge.write(parts, to: reply) }
        return true
    }

    /// Whether a node that has taken writes of the client is no primary any more. The replicas of its successor prove
    /// nothing about these writes.
    private func hasLostWrites(_ client: Forwarder) -> Bool {
        defer { client.writtenNodes = [] }
        return !client.writtenNodes.allSatisfy(client.gateway.topology.isPrimary)
    }

    /// The reply of WAIT or WAITAOF if nothing is confirmed. WAITAOF has two counts, and one argument more.
    private var zeros: String { wordCount > 3 ? "*2\r\n:0\r\n:0\r\n" : ":0\r\n" }

    func stopWaiting(error: String?) { unblocking = .some(error) }

    func end(_ client: Forwarder) {
        for attempt in attempts.values { attempt.circuit?.abandon() }
    }

    /// Returns whether each recipient has answered, has failed or was left out.
    func exchange(_ client: Forwarder) -> Bool {
        let gateway = client.gateway
        let start = startTime ?? gateway.now
        startTime = start
        if topology !== gateway.topology { listRecipients(gateway.topology) }
        for (name, attempt) in attempts where attempt.circuit != nil {
            var attempt = attempt
            collect(&attempt, of: name, client)
            attempts[name] = attempt
        }
        for recipient in recipients {
            var attempt = attempts[recipient.name] ?? Attempt(retries: Retries(at: start))
            guard attempt.circuit == nil, attempt.result == nil else { continue }
            send(&attempt, to: recipient, since: start, client)
            attempts[recipient.name] = attempt
        }
        return recipients.allSatisfy { attempts[$0.name]?.result != nil }
            && attempts.values.allSatisfy { $0.circuit == nil }
    }

    private func listRecipients(_ topology: Topology) {
        self.topology = topology
        switch audience {
        case .shards, .reachableShards:
            recipients = topology.shards.map { (.shard($0.slots), topology.map.member($0.primary), $0.firstSlot) }
        case .members, .myself:
            recipients = topology.map.members.prefix(audience == .myself ? 1 : .max).map { (.member($0.id), $0, nil) }
        }
    }

    private func send(
        _ attempt: inout Attempt,
        to recipient: (name: Recipient, member: SlotMap.Member?, slot: Int?),
        since start: Int64,
        _ client: Forwarder
    ) {
        let gateway = client.gateway
        if audience != .shards {
            let link = recipient.member.map(gateway.link)
            guard let link, !link.hasFailed, !link.isSilent, gateway.now - start < Self.momentMilliseconds else {
                return attempt.result = .some(nil)
            }
            guard link.takesRequests else { return client.wake(at: gateway.now + 1) }
        }
        if let slot = recipient.slot {
            switch attempt.retries.nextStep(for: slot, client) {
            case .send: break
            case .wait: return
            case .giveUp(let error):
                return attempt.result = audience == .shards ? .failure(Failure(error: error)) : .some(nil)
            }
        }
        // A circuit may still owe the reply for the slots that its node had before. That reply wakes the client.
        guard let circuit = recipient.member.flatMap({ client.circuit(to: $0.index) }),
            !attempts.values.contains(where: { $0.circuit === circuit })
        else { return }
        var options = GuestOptions()
        if case .shard(let slots) = recipient.name { options.expectedSlots = slots }
        circuit.prepare(options)
        request.withBytes(circuit.queue)
        circuit.flush()
        (attempt.circuit, circuit.owesWork) = (circuit, true)
        if writes, audience == .shards { client.noteWrite(on: circuit.node) }
    }

    private func collect(_ attempt: inout Attempt, of name: Recipient, _ client: Forwarder) {
        guard let circuit = attempt.circuit else { return }
        let gateway = client.gateway
        if audience == .shards, let slot = recipients.first(where: { $0.name == name })?.slot {
            circuit.abandonIfHopeless(slot: slot, attempt.retries, gateway)
        } else if circuit.link.isSilent {
            circuit.abandon(because: circuit.link.problem)
        }
        guard let event = circuit.nextEvent() else { return }
        switch event {
        case .reply(let range) where blocks && circuit.received[range].begins(with: "-" + Executor.roleChangeText):
            attempt.retries.note("its primary has changed", gateway)
        case .reply(let range): attempt.result = .success(circuit.received[range].array)
        case .notice(.detour(let detour)): attempt.retries.note(detour, followsHint: false, gateway)
        case .end(.lost(let reason)) where !writes: attempt.retries.note(reason, gateway)
        case .end(.lost(let reason)): attempt.result = .failure(Failure(error: .unknownOutcome(reason: reason)))
        case .end(.refused(let error)) where audience == .shards:
            attempt.result = .failure(Failure(error: .passed(error)))
        case .end, .notice:
            circuit.abandon()
            attempt.result = .some(nil)
        }
        if case .member = name, attempt.result == nil { attempt.result = .some(nil) }
        (attempt.circuit, circuit.owesWork) = (nil, false)
        circuit.discardReplies()
    }
}
