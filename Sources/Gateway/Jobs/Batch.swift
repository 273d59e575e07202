// Forwards the next commands of a client together, and keeps their order through redirects and failovers.
//
// Parts are sent in the order of their commands. These rules say when a part must wait for the replies to earlier ones:
//
// - With `gateway-consistency strict`, a command waits for all earlier ones, unless they have gone the same way.
// - A write waits for earlier reads of its slot. Those may have to be repeated, and must not see the write then.
// - After a redirect, a lost stream or a new slot map, the batch sends one part at a time. Before that, all parts of a
//   slot use one stream, whose remote session drops everything after a redirect. So no part overtakes one with the same
//   key.

internal import ApusCluster
internal import ApusCommands
internal import ApusConfiguration
internal import ApusEngine
internal import ApusProtocol
internal import ApusTransactions

/// Thread: the worker's. The gateway keeps finished batches for other clients.
final class Batch: GatewayJob {
    /// A stream with the parts that it owes replies to.
    private struct Lane {
        let stream: LinkStream
        /// The ends of a list through `Part.next`; −1 if it is empty.
        var first = -1
        var last = -1
        /// The leading replies of the first part that have arrived.
        var leadingCount = 0
    }

    var plan = BatchPlan()
    /// If set, the only part runs on this stream or not at all. In the second case, its reply is a null array.
    var requiredStream: LinkStream?
    /// The sources of scripts that are sent before each part.
    var scripts: [[UInt8]] = []
    /// The first error among the leading replies.
    private(set) var leadingError: String?

    /// Whether the keys of a MULTI have ended up on several nodes. It has not run, and its reply is a null array.
    private(set) var spansShards = false

    private var lanes: [Lane] = []
    /// Runs `nextPart`, whose keys have ended up on several nodes.
    private var crossShardJob: CrossShardJob?
    private var crossShardReplies: [[UInt8]] = []
    /// Nil stands for a null array.
    private var errors: [GatewayError?] = []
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
    private var progressTime: Int64 = 0
    /// All parts before this one were sent.
    private var nextPart = 0
    private var inFlight = InFlight()
    private var merger = ReplyMerger()

    func begin(with topology: Topology, at now: Int64) {
        assert(lanes.isEmpty && plan.parts.isEmpty && inFlight.isEmpty)
        self.topology = topology
        progressTime = now
    }

    func advance(_ client: Forwarder, _ reply: ReplyBuffer) -> Bool {
        guard exchangeParts(client) else { return false }
        writeReplies(to: reply, client.gateway)
        client.batchLimit.noteReplies(count: plan.commandCount, byteCount: reply.count)
        return true
    }

    var isPreparing: Bool { crossShardJob?.isPreparing == true }

    func end(_ client: Forwarder) {
        for lane in lanes {
            if lane.first >= 0 { lane.stream.abandon() } else { lane.stream.discardReplies() }
        }
        plan.removeAll()
        lanes.removeAll(keepingCapacity: true)
        if !errors.isEmpty || !scripts.isEmpty {
            errors = []
            scripts = []
        }
        if retries != nil || leadingError != nil {
            crossShardJob.take()?.end(client)
            leadingError = nil
            retries = nil
            openSlot = nil
            spansShards = false
            isSplitByMove = false
            isUndone = false
            crossShardReplies = []
        }
        if !inFlight.isEmpty { inFlight = InFlight() }
        requiredStream = nil
        topology = nil
        nextPart = 0
        client.gateway.giveBack(self)
    }

    /// Returns whether all parts have their reply or error.
    func exchangeParts(_ client: Forwarder) -> Bool {
        let gateway = client.gateway
        for lane in lanes.indices where lanes[lane].first >= 0 { collect(from: lane, client) }
        if topology !== gateway.topology, retries == nil { retries = Retries(at: progressTime) }
        if retries == nil, nextPart < plan.parts.count { sendTogether(client) }
        if retries != nil, inFlight.isEmpty { sendAlone(client) }
        for lane in lanes.indices where lanes[lane].first >= 0 { lanes[lane].stream.flush() }
        return inFlight.isEmpty && nextPart == plan.parts.count
    }

    // MARK: Sending

    private func sendTogether(_ client: Forwarder) {
        let (map, isStrict) = (client.gateway.topology.map, client.gateway.settings.consistency == .strict)
        while nextPart < plan.parts.count {
            let part = plan.parts[nextPart]
            if part.keys.count > 1, !part.isPiece, !client.gateway.topology.areOnOneShard(plan.slots(of: part)) {
                break
            }
            guard let stream = map.owner(of: part.slot).flatMap(client.stream), requiredStream ?? stream === stream
            else { break }
            let lane = lane(of: stream)
            guard inFlight.admits(part, plan, lane: lane, isStrict: isStrict) else { return }
            send(on: lane, RemoteOptions(), client)
        }
        if nextPart < plan.parts.count { retries = Retries(at: progressTime) }
    }

    private func sendAlone(_ client: Forwarder) {
        assert(inFlight.isEmpty, "after a failure, one part is sent at a time")
        while let index = plan.parts[nextPart...].firstIndex(where: \.isUnsent) {
            nextPart = index
            guard requiredStream == nil || isUndone else { return giveUp(nil) }
            let (topology, part) = (client.gateway.topology, plan.parts[index])
            if part.keys.count > 1, plan.operations[part.operation].isSplittable {
                plan.splitAgain(index, topology.map, isolating: openSlot.take())
                isSplitByMove = false
            } else if crossShardJob != nil || exchange(&isUndone, with: false) || exchange(&isSplitByMove, with: false)
                || !topology.areOnOneShard(plan.slots(of: part))
            {
                guard runAcrossShards(client) else { return }
                continue
            }
            switch retries?.nextAction(for: plan.parts[index].slot, client) {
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

    /// Returns whether `nextPart` is done.
    private func runAcrossShards(_ client: Forwarder) -> Bool {
        let (part, reply) = (plan.parts[nextPart], ReplyBuffer(capacity: 256))
        let command = plan.operations[part.operation].command
        guard !command.runsTransaction else {
            spansShards = true
            giveUp(nil)
            return true
        }
        let job = crossShardJob ?? CrossShardJob(command, plan.arguments(of: part), client, hasOwnStreams: true)
        crossShardJob = job
        reply.version = client.session.version
        guard job.advance(client, reply) else { return false }
        crossShardJob.take()?.end(client)
        plan.parts[nextPart].state = .ranAcrossShards(crossShardReplies.count)
        crossShardReplies.append(reply.unsent.array)
        nextPart = nextPart + 1
        retries = Retries(at: client.gateway.now)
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
        inFlight.add(part, plan, lane: lane)
        nextPart += 1
    }

    // MARK: Receiving

    private func collect(from lane: Int, _ client: Forwarder) {
        let (stream, gateway) = (lanes[lane].stream, client.gateway)
        if stream.link.isSilent {
            stream.abandonIfUnresponsive(
                slot: plan.parts[lanes[lane].first].slot,
                retries ?? Retries(at: progressTime),
                gateway
            )
        }
        while case let index = lanes[lane].first, index >= 0, let event = stream.nextEvent() {
            switch event {
            case .reply(let range) where lanes[lane].leadingCount < plan.parts[index].leadingReplyCount:
                lanes[lane].leadingCount += 1
                let reply = stream.received[range]
                if reply.isError, leadingError == nil { leadingError = reply.headLine.text }
            case .reply(let range):
                plan.parts[index].state = .answered(lane: lane, range)
                removeFirst(of: lane)
                progressTime = gateway.now
                // While several parts are on their way, the retries belong to one that has failed.
                if retries != nil, inFlight.isEmpty, nextPart == index + 1 { retries = Retries(at: progressTime) }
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
        guard redirect.kind == .missingScript else { return }
        let owned = plan.arguments(of: part)
        let source = withExtendedLifetime(owned) { gateway.executor.core.scripts.source(ofScript: owned.arguments[1]) }
        if let source { scripts = [source] } else { fail(index, .passed(redirect.text)) }
    }

    private func recover(from ending: CloseReason, on lane: Int, _ gateway: Gateway) {
        while case let index = lanes[lane].first, index >= 0 {
            switch ending {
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
        errors.append(error)
        plan.parts[index].state = .failed(errors.count - 1)
    }

    // MARK: Results

    /// Returns the reply to a part and its stream; nil if the part has failed.
    func answer(to part: BatchPlan.Part) -> (reply: Bytes, stream: LinkStream)? {
        guard case .answered(let lane, let range) = part.state else { return nil }
        return (lanes[lane].stream.received[range], lanes[lane].stream)
    }

    func writeFinishedReplies(_ client: Forwarder, _ reply: ReplyBuffer) {
        for lane in lanes.indices where lanes[lane].first >= 0 { collect(from: lane, client) }
        reply.version = client.session.version
        writeReplies(to: reply, before: plan.parts.first { answer(to: $0) == nil }?.operation ?? .max, client.gateway)
    }

    /// - Parameter end: the first command that gets no reply.
    func writeReplies(to output: ReplyBuffer, before end: Int = .max, _ gateway: Gateway) {
        assert(inFlight.isEmpty || end < .max)
        var index = 0
        while index < plan.parts.count, plan.parts[index].operation < end {
            let (part, start) = (plan.parts[index], index)
            index += 1
            if !part.isPiece, case .answered(let lane, let range) = part.state {
                let stream = lanes[lane].stream
                let isHuge = range.count > Multiplexer.portion && plan.parts.count == 1 && range.lowerBound == 0
                if isHuge, output.isEmpty {
                    stream.moveReply(to: output)
                } else {
                    output.append(stream.received[range])
                }
                continue
            }
            while index < plan.parts.count, plan.parts[index].operation == part.operation { index += 1 }
            writeReply(of: start..<index, to: output, gateway)
        }
    }

    private func writeReply(of parts: Range<Int>, to output: ReplyBuffer, _ gateway: Gateway) {
        merger.begin()
        var failure: Int?
        for index in parts {
            switch plan.parts[index].state {
            case .answered(let lane, let range):
                merger.add(
                    lanes[lane].stream.received[range],
                    keys: plan.keys[plan.parts[index].keys].lazy.map(\.number)
                )
            case .failed(let error): if failure == nil || errors[error]?.isUnknownOutcome == true { failure = error }
            case .ranAcrossShards(let reply): return crossShardReplies[reply].withBytes(output.append)
            case .unsent, .sent: preconditionFailure("a part has no reply")
            }
        }
        if let failure, errors[failure] == nil { return output.nullArray() }
        guard let error = failure.flatMap({ errors[$0] }) ?? merger.firstError.map({ .passed($0.headLine.text) }) else {
            return merger.write(for: plan.operations[plan.parts[parts.lowerBound].operation].command, to: output)
        }
        output.error(gateway.text(of: error, isPartial: plan.parts[parts.lowerBound].writes && merger.hasSuccess))
    }
}

extension BatchPlan.Part {
    fileprivate var isUnsent: Bool { if case .unsent = state { true } else { false } }
}
