// CLUSTER EVERYWHERE, which changes a setting, a user, a role or a library on all members.

internal import ApusCluster
internal import ApusCommands
internal import ApusConfiguration
internal import ApusCoordination
internal import ApusEngine
internal import ApusProtocol
internal import ApusServer
internal import ApusStorage
internal import ApusSystem
internal import Synchronization

enum EverywhereCommand {
    static let all = [everywhere]

    static let everywhere = Command(
        "cluster|everywhere",
        "Applies CONFIG SET, ACL SETUSER, ACL DELUSER, ACL SETROLE, ACL DELROLE, FUNCTION LOAD or FUNCTION DELETE to all present and future nodes.",
        arity: .atLeast(4),
        flags: [.admin, .noscript, .stale, .noMulti],
        group: .cluster,
        since: "7.0.0",
        complexity: "O(N) where N is the number of nodes",
        tips: ["nondeterministic_output"],
        scope: .nothing,
        syntax: "<command> <subcommand> [<arg>...]",
        secrets: .chosen { index, arguments in
            index > 3 || index == 3 && !["config", "acl", "function"].contains(arguments[2].text.lowercased())
        }
    ) { call throws(CommandError) in
        try call.requireCluster()
        let inner = call.arguments.from(2)
        guard let command = call.node.core.table.command(for: inner), SharedChange.commandNames.contains(command.name)
        else { return call.reply.error("ERR " + SharedChange.usage) }
        guard command.arity.allows(inner.count) else { return call.reply.error(.wrongArity, of: command, with: inner) }
        if let refusal = call.executor.access.accessRefusal(of: command, inner, call.session, in: .toplevel) {
            return call.reply.error(refusal)
        }
        if command.name == "config|set", try PlacementCommands.change(inner, for: call, writeSuccess: writeOwners) {
            return
        }
        do throws(SharedChange.Invalid) {
            share(try SharedChange(command, inner, call.executor), for: call) {
                write(confirmed: $1.confirmed, $1, to: $2)
            }
        } catch {
            call.reply.error(error.text)
        }
    }

    /// Writes the reply for a change that has succeeded here.
    typealias Writer = @Sendable (SharedChange, SharingReport, ReplyBuffer) -> Void

    /// Applies a change to all members. The reply comes later.
    static func share(_ change: SharedChange, for call: Call, _ write: @escaping Writer) {
        do throws(CommandError) { try call.requireFitForStandby(change) } catch {
            return call.reply.error(error, of: call.command, with: call.arguments)
        }
        let ticket = call.leaveGap(pausesTransaction: true)
        let caller = Caller(
            id: call.session.id,
            ticket: ticket,
            version: call.reply.version,
            node: call.node,
            logLine: ChangeRecord(change)?.line(by: call, isShared: true),
            write: write
        )
        // This command may run beside a stalled script, and a library must not be compiled then.
        call.node.core.post(.perform { compile(change, for: caller, $0) }, to: call.worker.index)
    }

    /// The client that waits for the reply.
    private struct Caller: Sendable {
        let id: Int64
        let ticket: Ticket
        let version: UInt8
        let node: Node
        let logLine: String?
        let write: Writer

        func answer(_ write: (ReplyBuffer) -> Void) {
            node.sharedState.caller.withLock { if $0 == id { $0 = nil } }
            let reply = ReplyBuffer()
            reply.version = version
            write(reply)
            node.core.post(.answer(ticket, reply.unsent.array), to: ticket.worker)
        }
    }

    private static func compile(_ change: SharedChange, for caller: Caller, _ executor: Executor) {
        do throws(SharedChange.Invalid) {
            let change = try change.compiled(by: executor)
            caller.node.cluster?.tell { share(change, for: caller, $0) }
        } catch {
            caller.answer { $0.error(error.text) }
        }
    }

    /// Thread: the cluster's.
    private static func share(_ change: SharedChange, for caller: Caller, _ context: any ClusterContext) {
        let values: [SharedKey: [UInt8]?]
        do throws(SharedChange.Invalid) {
            values = try change.values(after: context.state.sharedTable, on: caller.node)
        } catch {
            return caller.answer { $0.error(error.text) }
        }
        guard !values.isEmpty else { return caller.answer { caller.write(change, SharingReport(), $0) } }
        // A message above the limit would close each link on which it is sent, again and again.
        let limit = caller.node.configuration.current.clusterLinkSendBufferLimit
        guard limit == 0 || values.values.reduce(0, { $0 + ($1?.count ?? 0) }) <= limit / 2 else {
            return caller.answer {
                $0.error("ERR A shared change may have at most half of cluster-link-sendbuf-limit: \(limit / 2) bytes.")
            }
        }
        do throws(SharingRefusal) {
            try context.share(values) { report in caller.answer { caller.write(change, report, $0) } }
            if let line = caller.logLine { caller.node.log.notice(line) }
            if values.keys.contains(where: { $0.kind == .user || $0.kind == .role }) {
                caller.node.sharedState.caller.withLock { $0 = caller.id }
            }
        } catch {
            caller.answer { $0.error("ERR " + error.reason) }
        }
    }

    /// The owners of slots have committed a new placement, and this node knows it. All other members follow them.
    @Sendable private static func writeOwners(of map: SlotMap, to reply: ReplyBuffer) {
        let owners = Set((0..<slotCount).compactMap(map.owner))
        let confirmed = map.members.filter { owners.contains($0.index) || $0.id == map.ownID }
        write(confirmed: confirmed.map(\.id), SharingReport(), to: reply)
    }

    private static func write(confirmed: [NodeID], _ report: SharingReport, to reply: ReplyBuffer) {
        reply.map(3)
        for (name, nodes) in [("confirmed", confirmed), ("pending", report.pending)] {
            reply.bulk(name)
            reply.array(nodes.count)
            for node in nodes { reply.bulk(node.description) }
        }
        reply.bulk("failed")
        reply.map(report.failures.count)
        for (node, reason) in report.failures.sorted(by: { $0.key < $1.key }) {
            reply.bulk(node.description)
            reply.bulk(reason)
        }
    }
}
