// EXEC and WATCH. The entry node queues the commands, and sends the whole transaction to the shard of its keys, or
// leaves it to a `CrossShardJob`. The remote sessions keep the watches.

internal import ApusCluster
internal import ApusCommands
internal import ApusEngine
internal import ApusProtocol
internal import ApusTransactions

/// The slots in which a client watches keys, with the streams of the remote sessions that do so.
struct RemoteWatches {
    private(set) var streams: [Int: LinkStream] = [:]
    /// Whether a slot was watched on two streams, so that a change may have been missed.
    private var hasGap = false

    /// Whether EXEC must answer null, because a watch was lost or its slot has another owner.
    func areBroken(_ topology: Topology) -> Bool {
        hasGap || streams.contains { !$1.isOpen || topology.owner(of: $0) != $1.node }
    }

    mutating func add(_ slot: Int, on stream: LinkStream) {
        guard let former = streams.updateValue(stream, forKey: slot), former !== stream else { return }
        former.send(.unwatch)
        hasGap = true
    }

    /// Ends the watches of the remote sessions after EXEC, DISCARD, UNWATCH or RESET.
    @inline(__always)
    mutating func releaseIfEnded(by router: EntryRouter) {
        guard !streams.isEmpty, !router.watchesElsewhere else { return }
        var told: Set<ObjectIdentifier> = []
        for stream in streams.values where told.insert(ObjectIdentifier(stream)).inserted { stream.send(.unwatch) }
        self = RemoteWatches()
    }
}

final class WatchJob: GatewayJob {
    private let batch: Batch

    init(_ request: ParsedRequest, _ client: Forwarder) {
        batch = client.gateway.takeBatch(in: client.session.database)
        batch.plan.add(request, isSplittable: true, client.gateway)
    }

    func advance(_ client: Forwarder, _ reply: ReplyBuffer) -> Bool {
        guard batch.advance(client, reply) else { return false }
        for part in batch.plan.parts {
            guard let (answer, stream) = batch.answer(to: part), !answer.isError else { continue }
            for slot in batch.plan.slots(of: part) { client.watches.add(slot, on: stream) }
            client.router.noteRemoteWatch()
        }
        return true
    }

    func end(_ client: Forwarder) { batch.end(client) }
}

final class TransactionJob: GatewayJob {
    private let transaction: Transaction
    private let batch: Batch
    /// Takes over if the keys end up on several nodes.
    private var successor: (any GatewayJob)?
    /// The queued SELECT commands.
    private var selections: [(index: Int, database: Int)] = []

    /// Returns the job that answers an EXEC.
    static func make(_ plan: ExecutionPlan, for transaction: Transaction, _ client: Forwarder) -> any GatewayJob {
        if case .refuse(let error) = plan { return FixedReply(error: error) }
        guard !client.watches.areBroken(client.gateway.topology) else { return FixedReply { $0.nullArray() } }
        if client.session.cachesKeys {
            for queued in transaction.queued { client.noteCachedKeys(of: queued.command, queued.arguments.arguments) }
        }
        switch plan {
        case .forward: return TransactionJob(transaction, client)
        case .readRound: return SnapshotJob(transaction, client)
        default: return CrossShardJob(transaction, client)
        }
    }

    private init(_ transaction: Transaction, _ client: Forwarder) {
        var slots = Set(client.watches.streams.keys)
        let requests = ReplyBuffer(capacity: 256)
        self.transaction = transaction
        batch = client.gateway.takeBatch(in: client.session.database)
        batch.plan.isCache = batch.plan.isCache && transaction.staysInDatabase
        batch.requiredStream = client.watches.streams.first?.value
        requests.append("*1\r\n$5\r\nMULTI\r\n")
        for (index, queued) in transaction.queued.enumerated() {
            let arguments = queued.arguments.arguments
            requests.array(arguments.count)
            for position in 0..<arguments.count { requests.bulk(arguments[position]) }
            if queued.command.traits.contains(.selectsDatabase), let database = parseInteger(arguments[1]) {
                selections.append((index, Int(database)))
            }
        }
        let conditions = transaction.conditions.map { $0.arguments.arguments.from(1) }
        requests.array(conditions.reduce(1) { $0 + $1.count })
        requests.append("$4\r\nEXEC\r\n")
        for words in conditions { for position in 0..<words.count { requests.bulk(words[position]) } }
        batch.addScripts(of: transaction, client.gateway)
        let (topology, facts) = (client.gateway.topology, ClientFacts(client))
        transaction.forEachCall(from: facts.database, of: facts.databaseCount) { command, arguments, database in
            topology.placement.forEachSlot(of: command, arguments, in: database) { slots.insert($0) }
            if command.coversDatabase, let slot = topology.placement.slot(ofDatabase: database) { slots.insert(slot) }
        }
        let writes = transaction.queued.contains { $0.command.mayChangeAnything }
        batch.plan.add(
            requests.unsent,
            count: transaction.queued.count + 2,
            as: TransactionCommands.exec,
            slots: slots.isEmpty
                ? [client.gateway.homeSlot(for: transaction.flags, in: facts.database)] : slots.sorted(),
            writes: writes
        )
    }

    func advance(_ client: Forwarder, _ reply: ReplyBuffer) -> Bool {
        if let successor { return successor.advance(client, reply) }
        guard batch.exchangeParts(client) else { return false }
        guard !batch.spansShards else {
            batch.end(client)
            let plan = ExecutionPlan(acrossShards: transaction, under: client.gateway.topology.map)
            successor = Self.make(plan, for: transaction, client)
            return advance(client, reply)
        }
        if let (answer, stream) = batch.answer(to: batch.plan.parts[0]) {
            if answer.isError, let error = batch.leadingError {
                reply.error("\(ExecutionPlan.abortText): \(error)")
                return true
            }
            if !selections.isEmpty, !answer.isError {
                let results = answer.elements
                let selected = selections.last { $0.index < results.count && !results[$0.index].isError }
                if let selected { client.session.database = selected.database }
                stream.forgetProfile()
            }
        }
        batch.writeFinished(to: reply, client.gateway)
        return true
    }

    var isPreparing: Bool { successor?.isPreparing == true }
    var isWorking: Bool { successor?.isWorking == true }

    func end(_ client: Forwarder) { (successor ?? batch).end(client) }
}
