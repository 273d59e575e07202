// Forwards the next commands of a client together, and keeps their order through redirects and failovers.
//
// Parts are sent in the order of their commands. These rules say when a part must wait for the replies to earlier ones:
//
// - With `gateway-consistency strict`, a command waits for all earlier ones, unless they have gone the same way.
//   Reads that follow each other leave together, as a `ReadRound`.
// - A write waits for earlier reads of its slot. Those may have to be repeated, and must not see the write then.
//   In a cache and in a single-shard database it does not wait, and a lost read before a write fails with that write.
// - In a cache, a part fails at once if its shard is down, and the others go on.
// - After a redirect, a lost stream or a new slot map, the batch sends one part at a time. Before that, all parts of a
//   slot use one stream, whose remote session drops everything after a redirect. So no part overtakes one with the same
//   key. In a single-shard database, the rest travels together again once the owner has answered, in growing windows.

internal import ApusCluster
internal import ApusCommands
internal import ApusEngine
internal import ApusProtocol
internal import ApusTransactions

/// Thread: the worker's. The gateway keeps finished batches for other clients.
final class Batch: GatewayJob {
    enum Kind {
        /// The commands of a client, whose replies may leave one by one.
        case pipeline
        /// One request of another job.
        case step
        /// The reads of a MULTI, which count only together.
        case snapshot
    }

    /// A stream with the parts that it owes replies to.
    private struct Lane {
        let stream: LinkStream
        /// The ends of a list through `Part.next`; −1 if it is empty.
        var first = -1
        var last = -1
        /// The leading replies of the first part that have arrived.
        var leadingCount = 0
        /// Lets `beginRound` find the lane of a slot without a look at its stream.
        var owner: NodeIndex?
    }

    /// Finished replies leave when the batch holds so many bytes.
    private static let heldByteLimit = 256 << 10
    /// A read that has met young keys so often runs as a transaction.
    private static let roundLimit = 2

    var plan = BatchPlan()
    var kind = Kind.step { didSet { replies.isCounted = kind == .pipeline } }
    /// If set, the only part runs on this stream or not at all. In the second case, its reply is a null array.
    var requiredStream: LinkStream?
    /// The sources of scripts that are sent before each part.
    var scripts: [[UInt8]] = []
    /// The first error among the leading replies.
    private(set) var leadingError: String?

    /// Whether a MULTI needs a `CrossShardJob`. It has changed nothing, and its replies do not count.
    private(set) var spansShards = false

    private var lanes: [Lane] = []
    /// Runs `nextPart`, whose keys have ended up on several nodes.
    private var crossShardJob: CrossShardJob?
    private var replies = BatchReplies()
    private var round: ReadRound?
    /// The rounds in which `nextPart` has failed.
    private var failedRoundCount = 0
    /// The parts before this one have been in a round.
    private var readEnd = 0
    /// The topology by which its commands were split.
    private var topology: Topology?
    /// Set when the batch sends one part at a time.
    private var retries: Retries?
    /// A slot that moves key by key, as the last redirect has shown.
    private var openSlot: Int?
    /// Whether the last redirect has shown that the keys of a command are on both ends of such a move.
    private var isSplitByMove = false
    /// Whether the last redirect has shown that a script needs other shards.
    private var isUndone = false
    /// Whether a write has got an error. Finished replies then leave at once, because later writes still run.
    private var hasFailedWrite = false
    private var progressTime: Int64 = 0
    /// All parts before this one were sent.
    private var nextPart = 0
    private var inFlight = InFlight()
    /// The parts that may leave together, and the first part that must wait for their replies. A redirect makes a remote
    /// session drop all later requests, so a long pipeline would cost the square of its length in a slot that is open.
    private var window = (count: Int.max, end: Int.max)

    func begin(with topology: Topology, at now: Int64) {
        assert(lanes.isEmpty && plan.parts.isEmpty && inFlight.isEmpty)
        self.topology = topology
        progressTime = now
    }

    /// Lets the owner get the sources that the commands name.
    func addScripts(of transaction: Transaction, _ gateway: Gateway) {
        for queued in transaction.queued where queued.command.group == .scripting {
            for source in gateway.scripts(for: queued.command, queued.arguments.arguments)
            where !scripts.contains(source) {
                scripts.append(source)
            }
        }
    }

    func advance(_ client: Forwarder, _ reply: ReplyBuffer) -> Bool {
        let isDone = exchangeParts(client, early: reply)
        let heldByteLimit = plan.leavesWhole ? 0 : Self.heldByteLimit
        guard isDone || hasFailedWrite || client.replyByteCount > heldByteLimit else { return false }
        // Large replies leave in portions, so that they are not in memory twice.
        guard writeFinished(to: reply, byteLimit: Self.heldByteLimit, client.gateway) else {
            client.alert()
            return false
        }
        if isDone { client.batchLimit.noteReplies(count: plan.commandCount, byteCount: replies.byteCount) }
        return isDone
    }

    var isPreparing: Bool { crossShardJob?.isPreparing == true }
    var isWorking: Bool { crossShardJob?.isWorking == true }

    func end(_ client: Forwarder) {
        for lane in lanes {
            if lane.first >= 0 { lane.stream.abandon() } else { lane.stream.discardReplies() }
        }
        plan.removeAll()
        lanes.removeAll(keepingCapacity: true)
        replies.removeAll()
        if !scripts.isEmpty { scripts = [] }
        crossShardJob.take()?.end(client)
        (kind, round, failedRoundCount, readEnd, spansShards) = (.step, nil, 0, 0, false)
        if retries != nil || leadingError != nil {
            leadingError = nil
            retries = nil
            openSlot = nil
            isSplitByMove = false
            isUndone = false
        }
        if !inFlight.isEmpty { inFlight = InFlight() }
        requiredStream = nil
        topology = nil
        (nextPart, hasFailedWrite, window) = (0, false, (.max, .max))
        client.gateway.giveBack(self)
    }

    /// Returns whether all parts have their reply or error.
    ///
    /// - Parameter early: takes the replies of a pipeline that must leave before a command can go on.
    func exchangeParts(_ client: Forwarder, early: ReplyBuffer? = nil) -> Bool {
        let gateway = client.gateway
        for lane in lanes.indices where lanes[lane].first >= 0 { collect(from: lane, client) }
        if topology !== gateway.topology, retries == nil { retries = Retries(at: progressTime) }
        if round != nil, !concludeRound(client) { return false }
        if kind == .snapshot, nextPart == 0 {
            spansShards = retries != nil || !beginRound(plan.parts.indices, client)
            if spansShards { return true }
        }
        if inFlight.isEmpty, nextPart >= window.end { openWindow(count: 8 * window.count) }
        if retries == nil, nextPart < plan.parts.count { sendTogether(client, early) }
        if retries != nil, inFlight.isEmpty { sendAlone(client, early) }
        for lane in lanes.indices where lanes[lane].first >= 0 { lanes[lane].stream.flush() }
        return inFlight.isEmpty && nextPart == plan.parts.count
    }

    // MARK: Sending

    private func sendTogether(_ client: Forwarder, _ early: ReplyBuffer?) {
        let (map, isStrict) = (client.gateway.topology.map, plan.isStrict)
        while nextPart < plan.parts.count {
            guard nextPart < window.end else { return }
            let part = plan.parts[nextPart]
            if client.repeatsReads, nextPart >= readEnd {
                guard inFlight.isEmpty else { return }
                client.repeatsReads = false
            }
            if inFlight.isEmpty, plan.isStrictRead(nextPart) {
                let reads = plan.readsOfSeveralShards(from: nextPart, commandLimit: client.readWindow.commandCount, map)
                if crossShardJob == nil, let reads,
                    beginRound(client.repeatsReads ? reads.clamped(to: 0..<readEnd) : reads, client)
                {
                    return
                }
                if part.isPiece {
                    guard runAcrossShards(client, early) else { return }
                    continue
                }
            }
            if part.keys.count > 1, !part.isPiece, !client.gateway.topology.areOnOneShard(plan.slots(of: part)) {
                break
            }
            guard let stream = map.owner(of: part.slot).flatMap(client.stream) else {
                guard plan.failsFast(part), requiredStream == nil,
                    let owner = map.owner(of: part.slot).flatMap(map.member),
                    case let link = client.gateway.link(to: owner), link.isDown
                else { break }
                giveUp(.shardIsDown(reason: link.problem))
                continue
            }
            guard requiredStream ?? stream === stream else { break }
            let lane = lane(of: stream)
            guard inFlight.admits(part, plan, lane: lane, isStrict: isStrict) else { return }
            send(on: lane, RemoteOptions(), client)
        }
        if nextPart < plan.parts.count { retries = Retries(at: progressTime) }
    }

    private func openWindow(count: Int) { window = (min(count, plan.parts.count), nextPart + count) }

    /// Ends the sending of single parts if the node that has answered the last part owns the whole database.
    private func resume(after stream: LinkStream, _ gateway: Gateway) {
        let present = gateway.topology
        guard plan.leavesWhole, nextPart < plan.parts.count, present.placement == plan.placement,
            present.owner(of: plan.parts[nextPart].slot) == stream.node, plan.parts[nextPart...].allSatisfy(\.isUnsent)
        else { return }
        (retries, topology, openSlot) = (nil, present, nil)
        openWindow(count: 16)
    }

    private func sendAlone(_ client: Forwarder, _ early: ReplyBuffer?) {
        assert(inFlight.isEmpty, "after a failure, one part is sent at a time")
        client.repeatsReads = false
        while let index = plan.parts[nextPart...].firstIndex(where: \.isUnsent) {
            nextPart = index
            guard requiredStream == nil || isUndone else { return giveUp(nil) }
            let (topology, part) = (client.gateway.topology, plan.parts[index])
            let isStrictRead = plan.isStrictRead(index)
            let command = plan.operations[part.operation].command
            // The slots of the parts are outdated. A transaction computes them again.
            let isMisplaced =
                topology.placement != plan.placement && command.routing != .watch && (!part.isPiece || isStrictRead)
            if part.keys.count > 1, plan.operations[part.operation].isSplittable, !isStrictRead, !isMisplaced {
                plan.splitAgain(index, topology.map, isolating: openSlot.take())
                isSplitByMove = false
            } else if crossShardJob != nil || exchange(&isUndone, with: false) || exchange(&isSplitByMove, with: false)
                || isMisplaced || isStrictRead && part.isPiece || !topology.areOnOneShard(plan.slots(of: part))
            {
                guard runAcrossShards(client, early) else { return }
                continue
            }
            switch retries?.nextAction(for: plan.parts[index].slot, client, failsFast: plan.failsFast(part)) {
            case .send(let member, let options):
                guard let stream = client.stream(to: member.index) else {
                    preconditionFailure("the link is not open")
                }
                return send(on: lane(of: stream), options, client)
            case .giveUp(let error): giveUp(error)
            case .wait, nil: return
            }
        }
        nextPart = plan.parts.count
    }

    /// Returns whether the command of `nextPart` is done.
    private func runAcrossShards(_ client: Forwarder, _ early: ReplyBuffer?) -> Bool {
        let (part, reply) = (plan.parts[nextPart], ReplyBuffer(capacity: 256))
        let command = plan.operations[part.operation].command
        let queued = plan.transactions[part.operation]
        guard !command.runsTransaction || queued != nil else {
            spansShards = true
            giveUp(nil)
            return true
        }
        // In a strict pipeline, no later command has a reply yet. So the streams are free when the earlier ones have left.
        let sharesStreams = kind == .pipeline && plan.isStrict
        if crossShardJob == nil, sharesStreams, let early {
            writeFinished(to: early, client.gateway)
            for lane in lanes { lane.stream.discardReplies() }
        }
        let job =
            crossShardJob ?? queued.map { CrossShardJob($0.transaction, client) }
            ?? CrossShardJob(command, plan.arguments(of: part), client, hasOwnStreams: !sharesStreams)
        crossShardJob = job
        reply.version = client.session.version
        guard job.advance(client, reply) else { return false }
        crossShardJob.take()?.end(client)
        if part.writes, reply.unsent.isError { hasFailedWrite = true }
        let (parts, state) = (plan.partsOfCommand(from: nextPart), replies.keep(reply))
        for index in parts { plan.parts[index].state = state }
        (nextPart, failedRoundCount, progressTime) = (parts.upperBound, 0, client.gateway.now)
        if retries != nil { retries = Retries(at: progressTime) }
        return true
    }

    private func giveUp(_ error: GatewayError?) {
        fail(nextPart, error)
        nextPart += 1
        retries?.skipRequest()
    }

    @inline(__always)
    private func lane(of stream: LinkStream) -> Int {
        if let lane = lanes.firstIndex(where: { $0.stream === stream }) { return lane }
        lanes.append(Lane(stream: stream))
        return lanes.count - 1
    }

    /// Sends `nextPart`.
    @inline(__always)
    private func send(on lane: Int, _ options: RemoteOptions, _ client: Forwarder) {
        let (stream, part) = (lanes[lane].stream, plan.parts[nextPart])
        assert(part.isUnsent, "a part is on its way only once")
        if lanes[lane].first < 0 {
            stream.prepare(options)
            for source in scripts { stream.send(.script, source) }
            lanes[lane].first = nextPart
            stream.owesWork = true
        } else {
            plan.parts[lanes[lane].last].next = nextPart
        }
        lanes[lane].last = nextPart
        plan.parts[nextPart].state = .sent
        plan.parts[nextPart].next = -1
        stream.queue(plan.bytes(of: part))
        if part.writes { client.noteWrite(on: stream.node) }
        inFlight.add(part, isBarrier: plan.isBarrier(part), keys: plan.keys, lane: lane)
        nextPart += 1
    }

    // MARK: Reads in one round

    /// Returns false, and sends nothing, if the parts need another way.
    private func beginRound(_ parts: Range<Int>, _ client: Forwarder) -> Bool {
        guard failedRoundCount < Self.roundLimit else { return false }
        let map = client.gateway.topology.map
        // Until a part is sent, its field `next` is free to keep its lane.
        for index in lanes.indices { lanes[index].owner = nil }
        for index in parts {
            guard let owner = map.owner(of: plan.parts[index].slot) else { return false }
            if let lane = lanes.indices.first(where: { lanes[$0].owner == owner }) {
                plan.parts[index].next = lane
                continue
            }
            guard let stream = client.stream(to: owner), stream.link.version >= .third else { return false }
            let lane = lane(of: stream)
            (plan.parts[index].next, lanes[lane].owner) = (lane, owner)
        }
        for lane in lanes where !lane.stream.ages.isEmpty { lane.stream.ages.removeAll(keepingCapacity: true) }
        var options = RemoteOptions()
        options.reportsAges = true
        round = ReadRound(parts, client.gateway.executor.host)
        for index in parts { send(on: plan.parts[index].next, options, client) }
        return true
    }

    /// Returns whether the round is over. The commands that it has not accepted are then due again.
    private func concludeRound(_ client: Forwarder) -> Bool {
        round?.judge(plan, client.gateway.executor.host) { lanes[$0].stream }
        guard inFlight.isEmpty, let round = round.take() else { return false }
        let isComplete = round.acceptedEnd == round.parts.upperBound
        nextPart = kind == .snapshot && (round.isSpoiled || !isComplete) ? 0 : round.acceptedEnd
        let first = round.parts.lowerBound
        let acceptedCount = nextPart > first ? plan.parts[nextPart - 1].operation - plan.parts[first].operation + 1 : 0
        client.readWindow.noteRound(acceptedCount: acceptedCount, isComplete: isComplete)
        failedRoundCount =
            nextPart > first ? 0 : round.isSlow(client.gateway.executor.host) ? Self.roundLimit : failedRoundCount + 1
        guard nextPart < round.parts.upperBound else { return true }

        client.gateway.counters.repeatedReadCount += 1
        (readEnd, client.repeatsReads) = (max(readEnd, round.parts.upperBound), true)
        for index in nextPart..<round.parts.upperBound {
            if case .answered(_, let range) = plan.parts[index].state { client.didConsume(byteCount: range.count) }
            plan.parts[index].state = .unsent
        }
        // A redirect may have been that of a later part.
        if retries != nil { (retries, openSlot, isSplitByMove) = (Retries(at: progressTime), nil, false) }
        return true
    }

    // MARK: Receiving

    private func collect(from lane: Int, _ client: Forwarder) {
        let (stream, gateway) = (lanes[lane].stream, client.gateway)
        if stream.link.isSilent {
            stream.abandonIfUnresponsive(
                slot: plan.parts[lanes[lane].first].slot,
                retries ?? Retries(at: progressTime),
                failsFast: plan.failsFast(plan.parts[lanes[lane].first]),
                gateway
            )
        }
        while case let index = lanes[lane].first, index >= 0, let event = stream.nextEvent() {
            switch event {
            case .reply(let range) where lanes[lane].leadingCount < plan.parts[index].leadingReplyCount:
                lanes[lane].leadingCount += 1
                let reply = stream.received[range]
                guard reply.isError else { break }
                leadingError = leadingError ?? reply.headLine.text
                if let queued = plan.transactions[plan.parts[index].operation] {
                    queued.refusal = queued.refusal ?? reply.headLine.text
                }
            case .reply(let range):
                plan.parts[index].state = .answered(lane: lane, range.shifted(by: stream.discardedCount))
                if plan.parts[index].writes, stream.received[range].isError { hasFailedWrite = true }
                removeFirst(of: lane)
                progressTime = gateway.now
                // While several parts are on their way, the retries belong to one that has failed.
                guard retries != nil, inFlight.isEmpty, nextPart == index + 1 else { break }
                retries = Retries(at: progressTime)
                resume(after: stream, gateway)
            case .notice(.redirect(let redirect)): follow(redirect, on: lane, gateway)
            case .notice: stream.abandon(because: "a node has sent an unexpected notice")
            case .end(let ending): recover(from: ending, on: lane, gateway)
            }
        }
    }

    @inline(__always)
    private func removeFirst(of lane: Int) {
        lanes[lane].first = plan.parts[lanes[lane].first].next
        lanes[lane].leadingCount = 0
        if lanes[lane].first < 0 { lanes[lane].stream.owesWork = false }
        inFlight.removeOne()
    }

    /// Lets the first part of a lane be sent again. Returns whether no part before it is in the same situation.
    @discardableResult
    private func takeBackFirst(of lane: Int) -> Bool {
        let index = lanes[lane].first
        plan.parts[index].state = .unsent
        leadingError = nil
        removeFirst(of: lane)
        if retries == nil { retries = Retries(at: progressTime) }
        defer { nextPart = min(nextPart, index) }
        return index < nextPart
    }

    /// The remote session has run none of the lane's parts.
    private func follow(_ redirect: Redirect, on lane: Int, _ gateway: Gateway) {
        let index = lanes[lane].first
        let part = plan.parts[index]
        if takeBackFirst(of: lane) {
            retries?.note(redirect, followsHint: plan.hasOneSlot(part), gateway)
            if redirect.kind == .ask || redirect.kind == .splitSlot { openSlot = redirect.slot }
            isSplitByMove = redirect.kind == .splitSlot || redirect.kind == .ask && !plan.hasOneSlot(part)
            isUndone = redirect.kind == .otherShards
        }
        while lanes[lane].first >= 0 { takeBackFirst(of: lane) }
        if redirect.isOutage, lanes[lane].stream.link.noteOutage(), plan.failsFast(part) {
            fail(index, .shardIsDown(reason: redirect.text))
            retries?.skipRequest()
        }
        guard redirect.kind == .missingScript else { return }
        let owned = plan.arguments(of: part)
        let source = withExtendedLifetime(owned) { gateway.executor.core.scripts.source(ofScript: owned.arguments[1]) }
        if let source {
            scripts = (plan.transactions.isEmpty ? [] : scripts) + [source]
        } else {
            fail(index, .passed(redirect.text))
        }
    }

    private func recover(from ending: CloseReason, on lane: Int, _ gateway: Gateway) {
        let lastWrite = plan.overtakesReads ? plan.parts[...lanes[lane].last].lastIndex(where: \.writes) ?? -1 : -1
        while case let index = lanes[lane].first, index >= 0 {
            switch ending {
            case .lost(let reason) where !plan.parts[index].writes && index < lastWrite:
                fail(index, plan.isCache ? .shardIsDown(reason: reason) : .unavailable(reason: reason))
            case .lost(let reason) where !plan.parts[index].writes:
                if takeBackFirst(of: lane) { retries?.note(reason, gateway) }
                continue
            case .lost(let reason): fail(index, .unknownOutcome(reason: reason))
            case .refused(let error): fail(index, .passed(error))
            case .killed: fail(index, .unknownOutcome(reason: "the owner has closed the connection"))
            }
            removeFirst(of: lane)
        }
    }

    private func fail(_ index: Int, _ error: GatewayError?) {
        plan.parts[index].state = replies.keep(error)
        if plan.parts[index].writes { hasFailedWrite = true }
    }

    // MARK: Results

    /// Returns the reply to a part and its stream; nil if the part has failed.
    func answer(to part: BatchPlan.Part) -> (reply: Bytes, stream: LinkStream)? {
        guard case .answered(let lane, let range) = part.state else { return nil }
        return (lanes[lane].stream.reply(at: range), lanes[lane].stream)
    }

    func writeFinishedReplies(_ client: Forwarder, _ reply: ReplyBuffer) {
        for lane in lanes.indices where lanes[lane].first >= 0 { collect(from: lane, client) }
        round?.judge(plan, client.gateway.executor.host) { lanes[$0].stream }
        reply.version = client.session.version
        writeFinished(to: reply, before: plan.parts.firstIndex(where: \.hasFailed) ?? .max, client.gateway)
    }

    /// Writes the replies of the first commands that are done. Returns false if it has stopped at the limit.
    @discardableResult
    func writeFinished(to output: ReplyBuffer, before end: Int = .max, byteLimit: Int = .max, _ gateway: Gateway)
        -> Bool
    {
        let end = min(end, round?.acceptedEnd ?? plan.parts.count)
        // After a retry, the replies in a stream may have another order than their commands.
        let mayDiscard = kind == .pipeline && (retries == nil || plan.leavesWhole) && crossShardJob == nil
        return replies.write(plan, before: end, to: output, byteLimit: byteLimit, mayDiscard: mayDiscard, gateway) {
            lanes[$0].stream
        }
    }
}

extension BatchPlan.Part {
    fileprivate var hasFailed: Bool { if case .failed = state { true } else { false } }
    fileprivate var isUnsent: Bool { if case .unsent = state { true } else { false } }
}
