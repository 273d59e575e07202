// Looks ahead in a client's input for commands that are worth a run, and makes its job.

internal import ApusCluster
internal import ApusCommands
internal import ApusConfiguration
internal import ApusEngine
internal import ApusKeyspace
internal import ApusProtocol
internal import ApusTransactions

/// Memory: must not outlive the client. Thread: the worker's.
struct RunFinder {
    /// An intent logs its commands a second time. For a larger request, that costs more than a wait.
    private static let greatestRequestByteCount = 32 << 10
    /// More reads in a row keep their own round, which locks nothing.
    private static let greatestReadCount = 64
    /// With a quorum, a run that saves so many waits pays even if they are cheap, unless conflicts cut it short.
    private static let longRun = (waitCount: 64, byteCount: 3 << 10, commandLimit: 512)

    @safe private unowned(unsafe) let client: Forwarder
    @safe private unowned(unsafe) let gateway: Gateway
    private let shard: ShardAccess
    private let input: Bytes
    /// The waits that a run must save; nil if it pays only in the place of transactions.
    private let leastWaitCount: Int?

    /// Returns nil if the client gets no run now.
    ///
    /// - Parameter isTransactionNext: whether the first request would be a transaction of its own.
    init?(_ input: Bytes, of client: Forwarder, isTransactionNext: Bool) {
        self.client = client
        self.input = input
        gateway = client.gateway
        shard = ShardAccess(gateway.executor)
        // A run that gives up on a shard ends the remote session there, and with it the watches.
        guard gateway.settings.runs != .never, !client.isPerKey, !client.watchesElsewhere,
            gateway.topology.map.supports(.pipelineRuns), shard.mayForward(for: client.session)
        else { return nil }
        if gateway.settings.runs == .always {
            leastWaitCount = 2
        } else if gateway.waitSharing.areWaitsCheap(withQuorum: shard.hasWriteQuorum) {
            let mayBeLong =
                input.count >= Self.longRun.byteCount && client.runs.commandLimit >= Self.longRun.commandLimit
            leastWaitCount = shard.hasWriteQuorum && mayBeLong ? Self.longRun.waitCount : nil
        } else {
            leastWaitCount = WaitCount.ofTransaction + 2
        }
        guard leastWaitCount != nil || isTransactionNext else { return nil }
    }

    /// Returns the offset of the first request of a run; nil if none begins among the next commands.
    func firstOffset(amongCommands limit: Int) -> Int? {
        guard hasWrite(amongCommands: limit) else { return nil }
        var reader = RequestReader(input, for: client.session, gateway, into: gateway.scannedRequests)
        var (start, offset, waits) = (0, 0, WaitCount())
        for index in 0..<Int64(limit) {
            guard let request = reader.next() else { break }
            if client.session.commandCount + index < client.runs.firstCommandNumber || !add(request, to: &waits) {
                (start, waits) = (request.end, WaitCount())
            } else if waits.readCount > Self.greatestReadCount {
                (start, waits) = (request.end, WaitCount())
            } else if offset > start, isWorthRun(waits) {
                return start
            }
            offset = request.end
        }
        return nil
    }

    /// Returns the job for the run at the start of the input, and its memory.
    func makeJob() -> (job: RunJob, byteCount: Int) {
        var reader = RequestReader(input, for: client.session, gateway, into: gateway.scannedRequests)
        var layout = RunLayout(in: client.session.database, gateway.topology)
        var (ends, shown, waits) = ([Int](), [Statement](), WaitCount())
        while ends.count < client.runs.commandLimit, ends.last ?? 0 < RunHistory.greatestByteCount,
            let request = reader.next(), add(request, to: &waits), waits.readCount <= Self.greatestReadCount
        {
            layout.add(request.command, request.arguments)
            client.noteCachedKeys(of: request.command, request.arguments)
            ends.append(request.end)
            if shard.isMonitored {
                shown.append(Statement(request.command, OwnedArguments(copying: request.arguments), in: 0))
            }
        }
        assert(ends.count > 1, "`firstOffset` has found a run")
        return (RunJob(layout, ends: ends, shown: shown, client), layout.byteCount)
    }

    /// Reads alone make no run. This look costs a quarter of that at their keys.
    private func hasWrite(amongCommands limit: Int) -> Bool {
        var reader = RequestReader(input, for: client.session, gateway, into: gateway.scannedRequests)
        for _ in 0..<limit {
            guard let request = reader.next() else { break }
            if request.command.mayChangeAnything { return true }
        }
        return false
    }

    private func isWorthRun(_ waits: WaitCount) -> Bool {
        waits.transactionCount > 1 || waits.hasWrites && waits.count >= leastWaitCount ?? .max
    }

    /// Returns false if the request cannot be a part of a run.
    private func add(_ request: ParsedRequest, to waits: inout WaitCount) -> Bool {
        let (command, arguments) = (request.command, request.arguments)
        guard command.fitsRun, request.bytes.count <= Self.greatestRequestByteCount,
            shard.mayForward(command, arguments, of: client.session), command.keyRange.isSingle || isSplittable(request)
        else { return false }
        var (first, spans, fits) = ((slot: Int, owner: NodeIndex)?.none, false, true)
        command.forEachKey(in: arguments) { position in
            let slot = gateway.topology.placement.slot(of: arguments[position], in: client.session.database)
            guard fits, let owner = gateway.topology.map.owner(of: slot), takesRuns(owner),
                !isContended(arguments[position])
            else { return fits = false }
            first = first ?? (slot, owner)
            spans = spans || first?.owner != owner
        }
        guard fits, let first else { return false }
        waits.add(writes: command.mayChangeAnything, owner: spans ? nil : first.owner, slot: first.slot)
        return true
    }

    private func isSplittable(_ request: ParsedRequest) -> Bool {
        request.command.merge(for: request.arguments) != nil
            && KeyLayout(request.command, request.arguments).map { $0.end <= request.arguments.count } == true
    }

    /// A silent node has no stream.
    private func takesRuns(_ owner: NodeIndex) -> Bool {
        client.stream(to: owner).map { !gateway.runObstacles.excludes($0.node) } == true
    }

    private func isContended(_ key: Bytes) -> Bool {
        gateway.runObstacles.hasKeys && gateway.runObstacles.excludes(key: shard.partitions.hash(of: key))
    }
}
