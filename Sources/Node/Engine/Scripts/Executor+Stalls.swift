// Keeps a worker responsive while it is stalled: its script is slow or waits for another thread, or the worker waits
// for something that a script has locked.
//
// The stalled work stays on the stack. The executor sets its state aside, and lets the worker do one limited turn of
// its event loop. Nothing in such a turn may wait for a partition or use Lua.

internal import ApusCommands
internal import ApusKeyspace
public import ApusProtocol
internal import Synchronization

extension Executor {
    /// Lets the worker handle messages from other threads, and also serve clients if a script is long.
    ///
    /// - Parameter sleeps: whether to sleep for a moment if there is nothing to do.
    /// - Parameter includingClients: whether to serve clients even if no script is long.
    func serveOthers(sleeps: Bool, includingClients: Bool = false) {
        precondition(!isStalled, "a stalled worker must not wait")
        core.figures.renew(call.hold.set, on: self)
        let stalled = exchange(&frame, with: RunFrame())
        let stalledCall = call.setAside()

        // A paused transaction is suspended already while its remaining commands run.
        let suspension = stalled.session?.suspension
        if let session = stalled.session { suspend(session, for: .stalled) }
        scriptSlot.beginStall(keeping: reply)
        reply.limit = settings.outputByteLimit
        learnConditions()

        let hasLongScript = core.scripts.longCount.load(ordering: .relaxed) > 0
        host.serveWhileStalled(includingClients: includingClients || hasLongScript, sleeps: sleeps)

        scriptSlot.endStall(restoring: reply)
        frame = stalled
        session?.suspension = suspension
        call.resume(stalledCall)
        learnConditions()
    }

    /// Like `run`, for a stalled worker, but runs at most one request. It uses its own batch of requests, because the
    /// usual one is still in use.
    public func runWhileStalled(_ session: Session, _ input: Bytes) -> (consumed: Int, interruption: Interruption?) {
        begin(session)
        defer { end() }
        let limits = requestLimits(of: session)
        let requests = RequestBatch()
        defer { extendLifetime(requests) }
        let (end, stop) = requests.fill(from: input, at: 0, limits: limits, partial: &session.partial, atMost: 1)
        if case .failed(let error) = stop, requests.count == 0 { return (input.count, refuse(error, session)) }
        guard requests.count > 0 else { return (end, nil) }

        session.partial = PartialRequest()
        let consumed = requests.endOffset(of: 0)
        switch executeWhileStalled(requests[0], session) {
        case nil: return (consumed, consumed < input.count ? .mustSendReplies : nil)
        case .postponed(let reason): return (0, .postponed(reason))
        case .elsewhere: return (0, .elsewhere)
        case .closes: return (input.count, .closes)
        case let other: return (consumed, other)
        }
    }

    private func executeWhileStalled(_ arguments: Arguments, _ session: Session) -> Interruption? {
        guard let command = table(of: session).command(for: arguments) else {
            return refuseUnknown(arguments, session)
        }
        guard command.arity.allows(arguments.count) else { return refuseCount(of: command, session) }
        frame.cacheUse.isOn = settings.notesUseOfData && !adopted.caches.isEmpty
        if frame.cacheUse.isOn {
            noteRequest(command)
        } else if command.usesData {
            frame.dataUse = adopted.isWithoutSlots ? .withoutSlots : .certain
        }
        return executeWithObstacles(command, arguments, .none, session)
    }

    /// Like `partitions`, but includes those in which SCAN may continue.
    func reachablePartitions(
        of command: Command,
        _ arguments: Arguments,
        _ session: Session? = nil,
        in database: Int? = nil
    ) -> PartitionSet {
        if case .cursor = command.scope {
            core.partitions.all
        } else {
            partitions(of: command, arguments, session, in: database)
        }
    }

}

extension Message {
    /// Whether a stalled worker can handle the message, because it needs no partition.
    public var suitsStalledWorker: Bool {
        switch self {
        case .served, .deliver, .publish, .performWithoutKeys: true
        case .answer(let ticket, _): ticket.reply.rest == nil
        case .perform: false
        }
    }
}
