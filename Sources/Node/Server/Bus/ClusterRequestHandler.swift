// Carries out the requests of workers on the cluster's thread, and decides when their replies may leave.

internal import ApusCluster
internal import ApusEngine
internal import ApusProtocol
internal import ApusSystem
internal import Glibc

/// The effects of a request are carried out before its reply is sent. So a reply passes through the first worker if that
/// has to change the role or delete the keys, and it waits for a late save of nodes.conf. Thread: the cluster's.
final class ClusterRequestHandler {
    @safe private unowned(unsafe) let thread: ClusterThread
    private var mail: [ClusterRequest] = []
    private let reply = ReplyBuffer()
    private var lateReplies: [(request: ClusterRequest, reply: [UInt8], passesWorker: Bool)] = []
    /// Whether an effect has given the first worker a task since the last request began.
    private var hasBusyWorker = false
    /// The client whose transaction has changed the cluster, and has a further CLUSTER command.
    private var transactionClient: Int64?

    init(_ thread: ClusterThread) { self.thread = thread }

    private var node: Node { thread.node }

    func noteTaskOfFirstWorker() { hasBusyWorker = true }

    /// Carries out the requests that have arrived, and waits for the rest of a transaction that they have begun.
    ///
    /// A packet between DELSLOTS, ADDSLOTS and BUMPEPOCH of one MULTI could take the slot away again, with its keys. The
    /// wait has a limit, because the next command may fail before it asks this thread.
    func handleAll() {
        handleMail()
        guard transactionClient != nil else { return }
        let deadline = thread.now + min(.milliseconds(500), thread.state.configuration.nodeTimeout / 4)
        while transactionClient != nil, thread.now < deadline, !node.lifecycle.hasEnded {
            usleep(100)
            handleMail()
        }
        transactionClient = nil
    }

    private func handleMail() {
        thread.port.mailbox.takeAll(swapping: &mail)
        for request in mail {
            (reply.version, hasBusyWorker) = (request.version, false)
            let saveCount = thread.nodesKeeper.saveCount
            run(request)
            if let place = request.sequence, place.isChange && place.continues || place.client == transactionClient {
                transactionClient = place.continues ? place.client : nil
            }
            thread.settle()
            if request.holdsWrites { node.core.conditions.change { $0.decisionCount -= 1 } }
            if request.ticket != nil, thread.nodesKeeper.isBehind, thread.nodesKeeper.saveCount > saveCount,
                !reply.unsent.isError  // A refused request has changed nothing, so the save belongs to another event.
            {
                lateReplies.append((request, reply.unsent.array, hasBusyWorker))
            } else {
                // After the end, the effects were not carried out.
                let bytes = node.lifecycle.hasEnded ? Array("-ERR The node has stopped\r\n".utf8) : reply.unsent.array
                finish(request, with: bytes, passesWorker: hasBusyWorker)
            }
            reply.clear()
        }
        mail.removeAll(keepingCapacity: true)
    }

    /// Takes a client's change back if it needs a save that cannot succeed.
    private func run(_ request: ClusterRequest) {
        let former = request.ticket != nil && thread.nodesKeeper.isStuck ? thread.state : nil
        request.body(thread, reply)
        guard let former, thread.nodesKeeper.hasNewCommitments(thread.state),
            !thread.nodesKeeper.hasNewCommitments(former)
        else { return }
        thread.state = former
        reply.clear()
        reply.error("MISCONF \(ClusterError.cannotSave.text)")
    }

    /// Sends the replies that have waited for nodes.conf, once it is saved or overdue.
    func sendLateReplies() {
        guard !lateReplies.isEmpty else { return }
        let isBehind = thread.nodesKeeper.isBehind
        guard !isBehind || thread.nodesKeeper.isOverdue else { return }
        let error = Array("-MISCONF The change is in force, but nodes.conf cannot be saved now\r\n".utf8)
        for (request, reply, passesWorker) in exchange(&lateReplies, with: []) {
            finish(request, with: reply, shownAs: isBehind ? error : nil, passesWorker: passesWorker)
        }
    }

    private func finish(
        _ request: ClusterRequest,
        with reply: [UInt8],
        shownAs error: [UInt8]? = nil,
        passesWorker: Bool
    ) {
        guard let ticket = request.ticket else { return }
        let answer: @Sendable () -> Void = { [core = node.core] in
            core.post(.answer(ticket, error ?? reply), to: ticket.worker)
        }
        let followUp = reply.first == UInt8(ascii: "-") ? nil : request.followUp
        guard followUp != nil || passesWorker else { return answer() }
        // The first worker may be the one whose script waits for the reply.
        if request.isFromScript { answer() }
        let last: @Sendable () -> Void = { if !request.isFromScript { answer() } }
        node.core.post(.perform { executor in followUp.map { $0(executor, last) } ?? last() }, to: 0)
    }
}
