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
        publishFigures(of: call.hold.set)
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
        guard let command = table(of: session).command(for: arguments) else { return refuseUnknown(arguments, session) }
        guard command.arity.allows(arguments.count) else { return refuseCount(of: command, session) }
        if command.usesData { frame.dataUse = adopted.isWithoutSlots ? .withoutSlots : .certain }
        return executeWithObstacles(command, arguments, .none, session, session.obstacles.union(obstacles))
    }

    /// How slow scripts affect a command.
    enum Hindrance {
        /// The command must work during a slow script, like SCRIPT KILL. It locks no partitions.
        case runsUnlocked
        case refused(String)
        case postponed
    }

    /// Returns how slow scripts affect the command; nil if it can run as usual.
    func hindrance(for command: Command, _ arguments: Arguments, _ session: Session) -> Hindrance? {
        // This worker is stalled, but no script is slow at present.
        guard let first = adopted.slowScripts.first else {
            let logsIn = command.flags.contains(.noAuth) && !command.flags.contains(.transactional)
            guard session.transaction == nil else { return .postponed }
            if logsIn || command.traits.contains(.runsBesideScripts) { return .runsUnlocked }
            return core.runsScriptsConcurrently && command.suitsConcurrentScripts ? nil : .postponed
        }
        if command.flags.contains(.allowBusy) || command.traits.contains(.runsBesideScripts), command.keys.isEmpty {
            let isQueued = session.transaction != nil && !command.flags.contains(.transactional)
            return isQueued ? .refused(first.busyText) : .runsUnlocked
        }
        if obstacles.contains(.loading), !command.flags.contains(.loading) { return .refused(Self.loadingText) }
        let needed = reachablePartitions(of: command, arguments, session)
        let blocker = adopted.slowScripts.first {
            $0.partitions == core.partitions.all || !$0.partitions.isDisjoint(with: needed)
        }
        if let blocker { return .refused(blocker.busyText) }
        let commands = command.runsTransaction ? session.transaction?.queued.map(\.command) ?? [] : [command]
        let isHindered = commands.contains { $0.needsWholeWorker || isStalled && $0.group == .scripting }
        return isHindered ? .refused(first.busyText) : nil
    }

    /// Like `partitions`, but includes those in which SCAN may continue.
    func reachablePartitions(of command: Command, _ arguments: Arguments, _ session: Session? = nil) -> PartitionSet {
        if case .cursor = command.scope { core.partitions.all } else { partitions(of: command, arguments, session) }
    }

    func execute(_ command: Command, _ arguments: Arguments, _ session: Session, despite hindrance: Hindrance)
        -> Interruption?
    {
        switch hindrance {
        case .postponed: return .postponed(.busy)
        case .refused(let text): return refuse(command, session, text)
        case .runsUnlocked:
            let mark = reply.mark
            defer { mute(session, since: mark) }
            readCounter()
            return perform(command, arguments, .none, session)
        }
    }
}

extension Command {
    /// Administration may need all workers, and MIGRATE needs all partitions at its end.
    fileprivate var needsWholeWorker: Bool { flags.contains(.admin) || traits.contains(.migratesKeys) }

    /// Whether it concerns only its connection, or keys whose locks keep it apart from a script.
    fileprivate var suitsConcurrentScripts: Bool {
        switch scope {
        case .keys, .keysAndBeyond, .keysAndCompanions: !keys.isEmpty && !needsWholeWorker
        case .nothing: group == .connection && !needsWholeWorker
        default: false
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
