// Lets a command on the gateway cover the whole cluster: each member runs it and answers with its share, and the entry
// node merges the shares.

internal import ApusCluster
internal import ApusCommands
internal import ApusEngine
internal import ApusGateway
internal import ApusLink
internal import ApusProtocol
internal import ApusServer

/// The answers of all members. That of the entry node comes first, and is never missing.
struct Shares {
    /// A share is nil if its member has not answered, or with an error.
    let members: [(member: MemberReplies.Member, share: Reply?)]

    var all: [Reply] { members.compactMap(\.share) }
    /// That of the entry node, if no primary has answered.
    var ofPrimaries: [Reply] {
        let shares = members.filter(\.member.isPrimary).compactMap(\.share)
        return shares.isEmpty ? [all[0]] : shares
    }

    /// The error for a change that a running member may lack.
    var incompleteness: String? {
        guard let member = members.first(where: { $1 == nil && ($0.isInDoubt || $0.reply != nil) })?.member else {
            return nil
        }
        let reason = member.reply?.withBytes { "refuses it: \($0.headLine.text)" } ?? "does not answer"
        return "ERR The command has run on \(all.count) of \(members.count) nodes. The node \(member.id) \(reason)"
    }
}

extension Call {
    /// Whether the reply is this node's share.
    var wantsShare: Bool { session.isRemote && client?.wantsShare == true }

    /// Whether the command must ask all members. A script sees one node, because it keeps its keys locked while it waits.
    /// A remote session asks only for a MULTI; its other requests are those of an entry node with the view of one node.
    var seesCluster: Bool {
        executor.isRouted && !executor.isInScript && (!session.isRemote || executor.isInTransaction)
            && worker.needGateway().showsCluster
    }

    var statisticsView: StatisticsView { wantsShare ? .share : .node }

    /// Runs the command on all members. An error of this node is the reply; otherwise `merge` writes it.
    func askMembers(
        _ scope: GatherScope = .shares,
        patienceMilliseconds: Int64 = 3000,
        merge: @escaping (Shares, ReplyBuffer) -> Void
    ) {
        gather(scope, arguments.arrays, patienceMilliseconds: patienceMilliseconds) { replies, reply in
            let members = replies.members.map {
                ($0, $0.reply.flatMap { $0.withBytes { $0.isError ? nil : Reply(parsing: $0) } })
            }
            if members.first?.1 != nil { return merge(Shares(members: members), reply) }
            guard let error = replies.members.first?.reply else {
                return reply.error("ERR This node has not answered itself")
            }
            error.withBytes(reply.append)
        }
    }

    func gather(
        _ scope: GatherScope,
        _ words: [[UInt8]],
        patienceMilliseconds: Int64,
        _ write: @escaping (MemberReplies, ReplyBuffer) -> Void
    ) {
        let (ticket, version, core) = (leaveGap(pausesTransaction: false), reply.version, node.core)
        worker.needGateway().gather(scope, words, for: session, patienceMilliseconds: patienceMilliseconds) { replies in
            let reply = ReplyBuffer()
            reply.version = version
            write(replies, reply)
            core.post(.answer(ticket, reply.unsent.array), to: ticket.worker)
        }
    }
}

extension Sequence<Reply> {
    var sum: Int { reduce(0) { $0 &+ $1.number } }
}

extension Reply {
    var number: Int { integer ?? 0 }

    /// The names and values of a map, in their order.
    var pairs: [(name: Reply, value: Reply)] {
        let elements = elements
        return stride(from: 1, to: elements.count, by: 2).map { (elements[$0 - 1], elements[$0]) }
    }

    func write(to reply: ReplyBuffer) {
        switch self {
        case .null: reply.null()
        case .string(let bytes): bytes.withBytes { reply.bulk($0) }
        case .integer(let number): reply.integer(number)
        case .double(let number): reply.double(number)
        case .boolean(let value): reply.boolean(value)
        case .error(let text): reply.error(text)
        case .array(let elements): reply.array(elements.count)
        case .map(let elements): reply.map(elements.count / 2)
        }
        for element in elements { element.write(to: reply) }
    }
}
