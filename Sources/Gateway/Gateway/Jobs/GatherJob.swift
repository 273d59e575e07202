// Asks members about themselves, for the view of the whole cluster. It waits for no member that is down.

package import ApusCluster
internal import ApusEngine
internal import ApusProtocol
internal import ApusTransactions

/// The answers to one request, in RESP2.
package struct MemberReplies {
    package struct Member {
        package let id: NodeID
        /// Whether it owns slots.
        package let isPrimary: Bool
        /// Nil if it has not answered.
        package var reply: [UInt8]?
        /// Whether it may run although it has not answered. A member that refuses connections counts as down.
        package var isInDoubt = false
    }

    /// This node comes first, if it was asked.
    package var members: [Member]
}

package enum GatherScope {
    /// Each member answers with its share.
    case shares
    /// The same, but the replicas that are known to stall are not asked.
    case quickShares
    /// One member answers as on its cluster port.
    case ordinary(NodeID)
}

/// Its forwarder belongs to no client, and ends with the job.
final class GatherJob: GatewayJob {
    /// Keeps the session of the forwarder alive.
    private let session: Session
    private let request: [UInt8]
    private var options = RemoteOptions()
    private let deadline: Int64
    private let completion: (MemberReplies) -> Void
    private var replies: MemberReplies
    /// The members without a result, with their places in `replies`.
    private var open: [(place: Int, member: SlotMap.Member, stream: LinkStream?)]

    init(
        _ scope: GatherScope,
        _ request: [UInt8],
        until deadline: Int64,
        _ session: Session,
        _ gateway: Gateway,
        _ completion: @escaping (MemberReplies) -> Void
    ) {
        (self.request, self.deadline, self.session, self.completion) = (request, deadline, session, completion)
        var members = gateway.topology.map.members
        if case .ordinary(let id) = scope {
            members.removeAll { $0.id != id }
            options.isOrdinary = true
        } else {
            options.wantsShare = true
        }
        replies = MemberReplies(members: members.map { .init(id: $0.id, isPrimary: gateway.topology.isPrimary($0.id)) })
        open = members.enumerated().map { ($0, $1, nil) }
        if case .quickShares = scope { open.removeAll(where: \.member.isStallingReplica) }
    }

    func advance(_ client: Forwarder, _ reply: ReplyBuffer) -> Bool {
        for index in open.indices.reversed() where isDone(index, client) { open.remove(at: index) }
        guard open.isEmpty else {
            if client.gateway.now < deadline { client.wake(at: deadline) }
            return false
        }
        client.close()
        completion(replies)
        return false
    }

    func end(_ client: Forwarder) {}

    private func isDone(_ index: Int, _ client: Forwarder) -> Bool {
        let ((place, member, stream), gateway) = (open[index], client.gateway)
        if let stream, let event = stream.nextEvent() {
            switch event {
            case .reply(let range): replies.members[place].reply = stream.received[range].array
            case .end(.refused(let error)): replies.members[place].reply = Array("-\(error)\r\n".utf8)
            case .end, .notice: break
            }
            return true
        }
        let link = stream?.link ?? gateway.link(to: member)
        if link.isSilent || gateway.now >= deadline && member.index != .myself || link.isOpen && link.version < .third {
            replies.members[place].isInDoubt = true
            return true
        }
        guard stream == nil else { return false }
        guard let stream = client.stream(to: member.index), stream.node == member.id else {
            client.wake(at: gateway.now + 1)
            replies.members[place].isInDoubt = link.hasTimedOut
            // A member that is back answers the next attempt within a moment.
            return link.hasFailed && link.openingMilliseconds ?? .max > 100
        }
        stream.prepare(options, version: 2)
        request.withBytes(stream.queue)
        stream.flush()
        stream.owesWork = true
        open[index].stream = stream
        return false
    }
}
