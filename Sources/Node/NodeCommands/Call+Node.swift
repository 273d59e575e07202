// Gives commands access to their client, their worker, the other workers and the cluster thread.

internal import ApusCluster
internal import ApusCommands
internal import ApusConfiguration
internal import ApusEngine
internal import ApusProtocol
internal import ApusServer
internal import ApusStorage
internal import ApusSystem

extension Call {
    /// The connection that has sent the command. Nil for a command of an append-only file, which may be any command.
    var client: Client? { session as? Client }
    var worker: Worker { executor.worker }
    var node: Node { worker.node }
    /// Lends the worker's configuration, because a copy takes thousands of instructions.
    var configuration: Configuration { _read { yield worker.configuration } }

    /// An offset in the change log at or after the end of the client's last change.
    var changeOffset: Int64 {
        // A client of the gateway may have written through several remote sessions, or before a slot has moved here.
        guard !executor.isRouted else { return node.storage.changeLog.lastChangeOffset }
        return executor.hasRecordedInRun ? node.storage.changeLog.endOffset : client?.changeOffset ?? 0
    }

    /// Lends the lists of names that the session has prepared with HIMPORT to `body`.
    func withFieldsets<Result>(_ body: (inout Fieldsets) -> Result) throws(CommandError) -> Result {
        if let client { return body(&client.fieldsets) }
        guard let replay = session as? ReplaySession else { throw .text("ERR This command needs a connection") }
        return body(&replay.fieldsets)
    }

    // MARK: Workers

    /// Runs `part` on every worker, and then calls `write` to write the reply. With several workers, the reply is sent
    /// later, when all of them have answered.
    ///
    /// - Parameters:
    ///   - pausesTransaction: whether the next command of a transaction may depend on what `part` changes.
    ///   - isUrgent: whether stalled workers run `part`, too. It must not wait for a partition then.
    func askWorkers<Part: Sendable>(
        pausesTransaction: Bool = false,
        isUrgent: Bool = false,
        _ part: @escaping @Sendable (Worker) -> Part,
        _ write: @escaping ([Part], ReplyBuffer) -> Void
    ) {
        let own = part(worker)
        guard node.workers.count > 1 else { return write([own], reply) }
        let ticket = leaveGap(pausesTransaction: pausesTransaction)
        let answers = Answers(from: node.workers.count, version: reply.version, ticket: ticket, write)
        answers.add(own, of: worker.index)
        let (core, home) = (node.core, worker.index)
        // A script keeps its partitions locked while it waits for the reply. Other workers may be waiting for these
        // partitions, so a script sends `performWithoutKeys`, which a waiting worker still handles.
        let message: @Sendable (@escaping @Sendable (Executor) -> Void) -> Message = {
            [isUrgent = isUrgent || executor.isInScript] in
            isUrgent ? .performWithoutKeys($0) : .perform($0)
        }
        for other in 0..<node.workers.count where other != home {
            core.post(
                message { executor in
                    let answer = part(executor.worker)
                    core.post(message { _ in answers.add(answer, of: other, core) }, to: home)
                },
                to: other
            )
        }
    }

    // MARK: Cluster thread

    func requireCluster() throws(CommandError) {
        guard node.cluster != nil else { throw .text("ERR This instance has cluster support disabled") }
    }

    /// Calls `body` on the cluster thread to write the reply.
    ///
    /// - Parameters:
    ///   - isChange: whether `body` changes the cluster, so that the next command of a transaction must wait for it.
    ///   - holdsWrites: whether `body` depends on which keys exist. If so, writes wait until `body` has run.
    func askCluster(
        isChange: Bool = false,
        holdsWrites: Bool = false,
        followUp: ClusterRequest.FollowUp? = nil,
        _ body: @escaping @Sendable (any ClusterContext, ReplyBuffer) -> Void
    ) throws(CommandError) {
        try requireCluster()
        if holdsWrites { executor.beginDecision() }
        node.cluster?.mailbox.post(
            ClusterRequest(
                ticket: leaveGap(pausesTransaction: isChange),
                version: reply.version,
                holdsWrites: holdsWrites,
                isFromScript: executor.isInScript,
                sequence: .init(client: session.id, isChange: isChange, continues: executor.precedesClusterCommand),
                followUp: followUp,
                body: body
            )
        )
    }

    /// Like `askCluster`, for a reply with addresses of nodes.
    func askClusterForView(
        _ body: @escaping @Sendable (any ClusterContext, ClientView, ReplyBuffer) -> Void
    ) throws(CommandError) {
        let (view, localIP) = (session.view, client.map { $0.isUnixSocket ? "127.0.0.1" : $0.local.host } ?? "")
        try askCluster { context, reply in body(context, context.state.view(view, connectedTo: localIP), reply) }
    }

    /// Calls `body` on the cluster thread to change the cluster. Replies with OK, or with the error that `body` throws.
    func administer(
        holdsWrites: Bool = false,
        followUp: ClusterRequest.FollowUp? = nil,
        _ body: @escaping @Sendable (any ClusterContext) throws(ClusterError) -> Void
    ) throws(CommandError) {
        try askCluster(isChange: true, holdsWrites: holdsWrites, followUp: followUp) { context, reply in
            do throws(ClusterError) {
                try body(context)
                reply.ok()
            } catch {
                reply.error("ERR \(error.text)")
            }
        }
    }

    /// Returns the slot number at argument `index`.
    func slot(_ index: Int) throws(ClusterError) -> Int {
        guard let slot = parseInteger(arguments[index]), slot >= 0, slot < Int64(slotCount) else {
            throw .invalidSlot
        }
        return Int(slot)
    }
}

/// Collects the results of all workers for one command. Thread: that of the worker that runs the command.
private final class Answers<Part: Sendable>: @unchecked Sendable {
    private var parts: [Part?]
    private let version: UInt8
    private let ticket: Ticket
    private let write: ([Part], ReplyBuffer) -> Void

    init(from count: Int, version: UInt8, ticket: Ticket, _ write: @escaping ([Part], ReplyBuffer) -> Void) {
        parts = [Part?](repeating: nil, count: count)
        (self.version, self.ticket, self.write) = (version, ticket, write)
    }

    func add(_ part: Part, of worker: Int) { parts[worker] = part }

    /// Adds a result. Sends the reply when all results are there.
    func add(_ part: Part, of worker: Int, _ core: Core) {
        add(part, of: worker)
        let known = parts.compactMap { $0 }
        guard known.count == parts.count else { return }
        let reply = ReplyBuffer()
        reply.version = version
        write(known, reply)
        core.post(.answer(ticket, reply.unsent.array), to: ticket.worker)
    }
}
