// Collects a pipeline in a single-shard database, with its MULTIs, so that it leaves as a whole.

internal import ApusCluster
internal import ApusCommands
internal import ApusEngine
internal import ApusProtocol
internal import ApusTransactions

/// Memory: borrows the client's input. Thread: the worker's.
struct ShardPipeline {
    static let greatestByteCount = 1 << 20

    private let client: Forwarder
    private let shard: ShardAccess
    private let input: Bytes
    private let slot: Int
    private var reader: RequestReader
    private var batch: Batch?
    private var end = 0
    private var commandCount = 0

    /// Returns nil if the client's requests must take the usual way.
    init?(_ input: Bytes, of client: Forwarder) {
        let (gateway, session) = (client.gateway, client.session)
        shard = ShardAccess(gateway.executor)
        shard.confirmConditions()
        let map = gateway.topology.map
        guard let slot = map.placement.slot(ofDatabase: session.database), shard.mayForward(for: session),
            shard.hasWriteQuorum || session.cachesKeys || !map.servesHere(slot), Gateway.refusal(under: map) == nil
        else { return nil }
        (self.client, self.input, self.slot) = (client, input, slot)
        reader = RequestReader(input, for: session, gateway, into: gateway.requests)
    }

    /// Begins the job, and returns the number of bytes that it has taken; nil if the first request does not fit.
    mutating func begin() -> Int? {
        while end < Self.greatestByteCount, commandCount < client.batchLimit.wholeCount, let request = next() {
            guard request.command === TransactionCommands.multi ? addTransaction() : add(request) else { break }
        }
        guard let batch else { return nil }
        client.watches.releaseIfEnded(by: client.router)
        client.begin(batch, commandCount: commandCount, byteCount: end)
        return end
    }

    private mutating func next() -> ParsedRequest? {
        guard let request = reader.next(), shard.mayForward(request.command, request.arguments, of: client.session),
            MissingScripts.digests(in: request.command, request.arguments, of: client).isEmpty,
            request.command.keyRange.isSingle || !client.gateway.topology.map.lacks(request.command, request.arguments)
        else { return nil }
        return request
    }

    private mutating func add(_ request: ParsedRequest) -> Bool {
        let (command, arguments) = (request.command, request.arguments)
        // The entry node answers a command without data faster, unless it has to wait for earlier commands.
        guard fits(command), batch != nil || command.routing.needsOwner, !mayBlock(command, arguments) else {
            return false
        }
        if case .script(.source) = command.scope { client.gateway.executor.rememberScript(arguments[1]) }
        client.noteCachedKeys(of: command, arguments)
        needBatch().plan.add(request, isSplittable: false, client.gateway)
        if shard.isMonitored { shard.show(forwarded: command, arguments, of: client.session) }
        note(request, count: 1)
        return true
    }

    /// Adds the MULTI that has just begun, if the input has its EXEC, and that has no conditions.
    private mutating func addTransaction() -> Bool {
        guard !client.watchesElsewhere, client.session.watches.isEmpty, !client.session.cachesKeys, !shard.isMonitored
        else {
            return false
        }
        let transaction = Transaction()
        while let request = next(), request.end - end <= Self.greatestByteCount {
            guard request.command.runsTransaction else {
                guard fits(request.command), !request.command.flags.contains(.noMulti) else { return false }
                transaction.append(request.command, request.arguments)
                continue
            }
            guard request.arguments.count == 1 else { return false }
            // A script that needs other shards must be undone with all commands beside it.
            guard !transaction.flags.contains(.runsScript) || transaction.canBeUndone else { return false }
            let batch = needBatch()
            batch.addScripts(of: transaction, client.gateway)
            batch.plan.add(transaction, input[end..<request.end], in: slot)
            note(request, count: transaction.queued.count + 2)
            return true
        }
        return false
    }

    /// Whether the owner of the slot can run each call of a command.
    private func fits(_ command: Command) -> Bool {
        guard command.routing.needsOwner else {
            return command.traits.contains(.publishes) || command.name == "ping" || command.name == "echo"
        }
        return command.coversDatabase && command.routing != .cursor
            || command.routing.isByKeys && command.canBeUndone && !command.usesOtherDatabases
                && !command.flags.contains(.pubsub)
    }

    private func mayBlock(_ command: Command, _ arguments: Arguments) -> Bool {
        command.flags.contains(.blocking)
            && (command.routing != .allReady || (1..<arguments.count).contains { arguments[$0].isWord("BLOCK") })
    }

    private mutating func needBatch() -> Batch {
        if let batch { return batch }
        let new = client.gateway.takeBatch(in: client.session.database)
        (new.kind, new.plan.leavesWhole, new.plan.isStrict, batch) = (.pipeline, true, true, new)
        return new
    }

    private mutating func note(_ request: ParsedRequest, count: Int) {
        client.session.lastCommand = request.command
        end = request.end
        commandCount += count
    }
}
