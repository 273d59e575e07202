// Runs a command or a MULTI whose keys lie on several shards (docs/internals/transactions.md).

internal import ApusCluster
internal import ApusCommands
internal import ApusEngine
internal import ApusProtocol
internal import ApusTransactions
internal import Synchronization

final class CrossShardJob: GatewayJob {
    private let coordinator: TransactionCoordinator
    private let transport: StreamTransport
    /// The number of queued commands; nil for a single command.
    private let queuedCount: Int?
    private var indexRemoval: IndexRemoval?
    /// Whether it has ended without a reply, after `allowReturnToShard`.
    private(set) var fitsOneShard = false
    private let table: TransactionTable

    /// - Parameter hasOwnStreams: whether another job uses the client's streams meanwhile.
    convenience init(_ command: Command, _ words: OwnedArguments, _ client: Forwarder, hasOwnStreams: Bool = false) {
        self.init(
            [(command, words)],
            queuedCount: nil,
            StreamTransport(for: client, hasOwnStreams: hasOwnStreams),
            client
        )
    }

    convenience init(_ transaction: Transaction, _ client: Forwarder) {
        let commands = transaction.conditionsAndQueued.map { ($0.command, $0.arguments) }
        self.init(
            commands,
            queuedCount: transaction.queued.count,
            StreamTransport(for: client, hasOwnStreams: false, isWatching: true),
            client
        )
    }

    private init(
        _ commands: [(Command, OwnedArguments)],
        queuedCount: Int?,
        _ transport: StreamTransport,
        _ client: Forwarder
    ) {
        let gateway = client.gateway
        let request = TransactionRequest(
            commands,
            isQueued: queuedCount != nil,
            in: client.session.database,
            of: gateway.executor.databaseCount(for: client.session)
        )
        self.queuedCount = queuedCount
        self.transport = transport
        table = gateway.transactions
        table.drivenCount.add(1, ordering: .relaxed)
        let shard = ShardAccess(gateway.executor)
        var seen: Set<[UInt8]> = []
        for (command, words) in commands where command.group == .scripting {
            let arguments = words.arguments
            if command.flags.contains(.runsScript), commands.count > 1, !seen.insert(arguments[1].array).inserted {
                continue
            }
            // EVALSHA may follow on another entry node, which asks the shard of the first key.
            if case .script(.source) = command.scope, shard.source(for: command, arguments) == nil {
                transport.newScripts.append(arguments[1].array)
            }
            transport.scripts += gateway.scripts(for: command, arguments)
        }
        coordinator = TransactionCoordinator(request, for: client.session, shard, gateway.coordination, transport)
    }

    deinit { table.drivenCount.subtract(1, ordering: .relaxed) }

    func advance(_ client: Forwarder, _ reply: ReplyBuffer) -> Bool {
        if let indexRemoval { return indexRemoval.advance(client, reply) }
        let (gateway, mark) = (client.gateway, reply.mark)
        if let queuedCount { reply.array(queuedCount) }
        let outcome = coordinator.advance(reply)
        if case .done(let database, let nodes, let hasEmptiedIndexes) = outcome {
            nodes.forEach(client.noteWrite)
            select(database, client)
            gateway.counters.transactionCount += 1
            if hasEmptiedIndexes { indexRemoval = IndexRemoval(holding: reply, since: mark, client) }
            return indexRemoval?.advance(client, reply) ?? true
        }
        reply.rewind(to: mark)
        let prefix = queuedCount == nil ? "" : "\(ExecutionPlan.abortText): "
        switch outcome {
        case nil, .done: return false
        case .fitsOneShard: fitsOneShard = true
        case .brokenWatch: reply.nullArray()
        case .refused(let error): reply.error(prefix + error)
        case .unsupported(let error): reply.error(prefix + gateway.text(of: .unsupported(error)))
        case .timeout(let reason): reply.error(gateway.text(of: .timeout(reason: reason)))
        case .unreachable(let reason): reply.error(gateway.text(of: .unavailable(reason: reason)))
        case .unknown(let reason): reply.error(gateway.text(of: .unknownOutcome(reason: reason)))
        case .repliesLost(let reason, let database):
            select(database, client)
            reply.error("ERR The transaction is committed, but a shard has not given its replies: \(reason)")
        }
        return true
    }

    var isPreparing: Bool { coordinator.isPreparing }
    var isWorking: Bool { coordinator.isWorking }

    /// See `TransactionRequest.allowReturnToShard`.
    func allowReturnToShard() { coordinator.allowReturnToShard() }

    func end(_ client: Forwarder) {
        coordinator.cancel()
        transport.end()
    }

    private func select(_ database: Int, _ client: Forwarder) {
        if client.session.database != database { client.session.database = database }
    }
}

extension Gateway {
    /// Returns the sources that the node of a command needs besides the command. Also stores a script that the command brings.
    func scripts(for command: Command, _ arguments: Arguments) -> [[UInt8]] {
        switch command.scope {
        case .script(.source): executor.rememberScript(arguments[1])
        default: if command.group == .scripting, command.name == "script|load" { executor.rememberScript(arguments[2]) }
        }
        return command.digestPositions(in: arguments).compactMap {
            executor.core.scripts.source(ofScript: arguments[$0])
        }
    }
}
