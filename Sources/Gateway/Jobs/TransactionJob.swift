// EXEC and WATCH. The entry node queues the commands, and sends the whole transaction to the shard of its keys, or
// leaves it to a `CrossShardJob`. The guests keep the watches.

internal import ApusCluster
internal import ApusCommands
internal import ApusEngine
internal import ApusProtocol
internal import ApusTransactions

/// The slots in which a client watches keys, with the circuits of the guests that do so.
struct RemoteWatches {
    private(set) var circuits: [Int: Circuit] = [:]
    /// Whether a slot was watched on two circuits, so that a change may have been missed.
    private var hasGap = false

    /// Whether EXEC must answer null, because a watch was lost or its slot has another owner.
    func areBroken(_ topology: Topology) -> Bool {
        hasGap || circuits.contains { !$1.isOpen || topology.owner(of: $0) != $1.node }
    }

    mutating func add(_ slot: Int, on circuit: Circuit) {
        guard let former = circuits.updateValue(circuit, forKey: slot), former !== circuit else { return }
        former.send(.unwatch)
        hasGap = true
    }

    /// Ends the watches of the guests after EXEC, DISCARD, UNWATCH or RESET.
    @inline(__always)
    mutating func releaseIfEnded(for session: Session) {
        guard !circuits.isEmpty, !session.gateway.watchesElsewhere else { return }
        var told: Set<ObjectIdentifier> = []
        for circuit in circuits.values where told.insert(ObjectIdentifier(circuit)).inserted { circuit.send(.unwatch) }
        self = RemoteWatches()
    }
}

final class WatchJob: Job {
    private let round: Round

    init(_ request: ParsedRequest, _ client: Forwarder) {
        round = client.gateway.takeRound()
        round.plan.add(request, client.gateway)
    }

    func advance(_ client: Forwarder, _ reply: ReplyBuffer) -> Bool {
        guard round.advance(client, reply) else { return false }
        for part in round.plan.parts {
            guard let (answer, circuit) = round.answer(to: part), !answer.isError else { continue }
            for slot in round.plan.slots(of: part) { client.watches.add(slot, on: circuit) }
            client.session.gateway.watchesElsewhere = true
        }
        return true
    }

    func end(_ client: Forwarder) { round.end(client) }
}

final class TransactionJob: Job {
    static let abortText = "EXECABORT Transaction discarded because of"

    private let transaction: Transaction
    private let round: Round
    /// Takes over if the keys end up on several nodes.
    private var successor: (any Job)?
    /// The queued SELECT commands.
    private var selections: [(index: Int, database: Int)] = []

    /// Ends the client's transaction, and returns the job that answers its EXEC.
    static func make(_ client: Forwarder) -> any Job {
        let (session, gateway) = (client.session, client.gateway)
        guard let transaction = session.transaction else { return FixedReply(error: "ERR EXEC without MULTI") }
        gateway.executor.endTransaction(session)
        guard !transaction.isAborted else { return FixedReply(error: abortText + " previous errors.") }
        guard !client.watches.areBroken(gateway.topology) else { return FixedReply { $0.nullArray() } }
        var slots = Set(client.watches.circuits.keys)
        for queued in transaction.queued {
            let (command, arguments) = (queued.command, queued.arguments.arguments)
            if command.group == .connection && command.flags.contains(.noscript) || command.routing == .subscription {
                return refusal(of: command, "The gateway cannot forward", "with a transaction")
            }
            command.forEachKey(in: arguments) { slots.insert(hashSlot(of: arguments[$0])) }
        }
        let needsAll = gateway.topology.shards.count > 1 && transaction.queued.contains(where: \.command.needsAllShards)
        guard !needsAll, gateway.topology.areOnOneShard(slots) else { return makeAcrossShards(transaction, client) }
        return TransactionJob(transaction, slots: slots.isEmpty ? [gateway.topology.homeSlot] : slots.sorted(), client)
    }

    private static func makeAcrossShards(_ transaction: Transaction, _ client: Forwarder) -> any Job {
        // A cursor belongs to one shard, and the others would wait for a thread in the middle of the transaction.
        let obstacle = transaction.queued.lazy.map(\.command).first { command in
            command.routing == .cursor || command.traits.contains(.migratesKeys)
                || command.needsAllShards && command.flags.isDisjoint(with: [.write, .readonly])
        }
        return obstacle.map { refusal(of: $0, "The gateway cannot run", "in a transaction on several shards") }
            ?? CrossShardJob(transaction, client)
    }

    private static func refusal(of command: Command, _ before: String, _ after: String) -> any Job {
        FixedReply(error: "\(abortText): \(before) \(command.name.uppercased()) \(after). Send it outside of MULTI")
    }

    private init(_ transaction: Transaction, slots: [Int], _ client: Forwarder) {
        let requests = ReplyBuffer(capacity: 256)
        self.transaction = transaction
        round = client.gateway.takeRound()
        round.requiredCircuit = client.watches.circuits.first?.value
        requests.append("*1\r\n$5\r\nMULTI\r\n")
        for (index, queued) in transaction.queued.enumerated() {
            let arguments = queued.arguments.arguments
            requests.array(arguments.count)
            for position in 0..<arguments.count { requests.bulk(arguments[position]) }
            for source in client.gateway.scripts(for: queued.command, arguments) where !round.scripts.contains(source) {
                round.scripts.append(source)
            }
            if queued.command.traits.contains(.selectsDatabase), let database = parseInteger(arguments[1]) {
                selections.append((index, Int(database)))
            }
        }
        requests.append("*1\r\n$4\r\nEXEC\r\n")
        let writes = transaction.queued.contains { $0.command.mayChangeAnything }
        round.plan.add(
            requests.unsent,
            count: transaction.queued.count + 2,
            as: TransactionCommands.exec,
            slots: slots,
            writes: writes
        )
    }

    func advance(_ client: Forwarder, _ reply: ReplyBuffer) -> Bool {
        if let successor { return successor.advance(client, reply) }
        guard round.exchangeParts(client) else { return false }
        guard !round.isParted else {
            round.end(client)
            successor = Self.makeAcrossShards(transaction, client)
            return advance(client, reply)
        }
        if let (answer, circuit) = round.answer(to: round.plan.parts[0]) {
            if answer.isError, let error = round.leadingError {
                reply.error("\(Self.abortText): \(error)")
                return true
            }
            if !selections.isEmpty, !answer.isError {
                let results = answer.elements
                let selected = selections.last { $0.index < results.count && !results[$0.index].isError }
                if let selected { client.session.database = selected.database }
                circuit.forgetProfile()
            }
        }
        round.writeReplies(to: reply, client.gateway)
        return true
    }

    func end(_ client: Forwarder) { (successor ?? round).end(client) }
}
