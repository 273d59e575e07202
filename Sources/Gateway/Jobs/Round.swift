// Forwards the next commands of a client together, and keeps their order through detours and failovers.
//
// Parts are sent in the order of their commands. These rules say when a part must wait for the replies to earlier ones:
//
// - With `gateway-consistency strict`, a command waits for all earlier ones, unless they have gone the same way.
// - A write waits for earlier reads of its slot. Those may have to be repeated, and must not see the write then.
// - After a detour, a lost circuit or a new slot map, the round sends one part at a time. Before that, all parts of a
//   slot use one circuit, whose guest drops everything after a detour. So no part overtakes one with the same key.

internal import ApusCluster
internal import ApusCommands
internal import ApusConfiguration
internal import ApusEngine
internal import ApusProtocol
internal import ApusTransactions

/// Thread: the worker's. The gateway keeps finished rounds for other clients.
final class Round: Job {
    /// A circuit with the parts that it owes replies to.
    private struct Lane {
        let circuit: Circuit
        /// The ends of a list through `Part.next`; −1 if it is empty.
        var first = -1
        var last = -1
        /// The leading replies of the first part that have arrived.
        var leadingCount = 0
    }

    var plan = Plan()
    /// If set, the only part runs on this circuit or not at all. In the second case, its reply is a null array.
    var requiredCircuit: Circuit?
    /// The sources of scripts that are sent before each part.
    var scripts: [[UInt8]] = []
    /// The first error among the leading replies.
    private(set) var leadingError: String?

    /// Whether the keys of a MULTI have ended up on several nodes. It has not run, and its reply is a null array.
    private(set) var isParted = false

    private var lanes: [Lane] = []
    /// Runs `nextPart`, whose keys have ended up on several nodes.
    private var crossShardJob: CrossShardJob?
    private var crossShardReplies: [[UInt8]] = []
    /// Nil stands for a null array.
    private var errors: [GatewayError?] = []
    /// The topology by which its commands were split.
    private var topology: Topology?
    /// Set when the round sends one part at a time.
    private var retries: Retries?
    /// A slot that moves key by key, as the last detour has shown.
    private var openSlot: Int?
    /// Whether the last detour has shown that the keys of a command are on both ends of such a move.
    private var isEntangled = false
    private var progressTime: Int64 = 0
    /// All parts before this one were sent.
    private var nextPart = 0
    private var flight = Flight()
    private var merger = RoundMerger()

    func begin(with topology: Topology, at now: Int64) { (self.topology, progressTime) = (topology, now) }

    func advance(_ client: Forwarder, _ reply: ReplyBuffer) -> Bool {
        guard exchangeParts(client) else { return false }
        writeReplies(to: reply, client.gateway)
        client.pace.noteReplies(count: plan.commandCount, byteCount: reply.count)
        return true
    }

    func end(_ client: Forwarder) {
        for lane in lanes {
            if lane.first >= 0 { lane.circuit.abandon() } else { lane.circuit.discardReplies() }
        }
        plan.removeAll()
        lanes.removeAll(keepingCapacity: true)
        if !errors.isEmpty || !scripts.isEmpty { (errors, scripts) = ([], []) }
        if retries != nil || leadingError != nil {
            crossShardJob.take()?.end(client)
            (leadingError, retries, openSlot, isParted, isEntangled, crossShardReplies) = (
                nil, nil, nil, false, false, []
            )
        }
        if !flight.isEmpty { flight = Flight() }
        (requiredCircuit, topology, nextPart) = (nil, nil, 0)
        client.gateway.giveBack(self)
    }

    /// Returns whether all parts have their reply or error.
    func exchangeParts(_ client: Forwarder) -> Bool {
        let gateway = client.gateway
        for lane in lanes.indices where lanes[lane].first >= 0 { collect(from: lane, client) }
        if topology !== gateway.topology, retries == nil { retries = Retries(at: progressTime) }
        if retries == nil, nextPart < plan.parts.count { sendTogether(client) }
        if retries != nil, flight.isEmpty { sendAlone(client) }
        for lane in lanes.indices where lanes[lane].first >= 0 { lanes[lane].circuit.flush() }
        return flight.isEmpty && nextPart == plan.parts.count
    }

    // MARK: Sending

    private func sendTogether(_ client: Forwarder) {
        let (map, isStrict) = (client.gateway.topology.map, client.gateway.settings.consistency == .strict)
        while nextPart < plan.parts.count {
            let part = plan.parts[nextPart]
            if part.keys.count > 1, !part.isPiece, !client.gateway.topology.areOnOneShard(plan.slots(of: part)) {
                break
            }
            guard let circuit = map.owner(of: part.slot).flatMap(client.circuit), requiredCircuit ?? circuit === circuit
            else { break }
            let lane = lane(of: circuit)
            guard flight.admits(part, plan, lane: lane, isStrict: isStrict) else { return }
            send(on: lane, GuestOptions(), client)
        }
        if nextPart < plan.parts.count { retries = Retries(at: progressTime) }
    }

    private func sendAlone(_ client: Forwarder) {
        while let index = plan.parts[nextPart...].firstIndex(where: \.isUnsent) {
            nextPart = index
            guard requiredCircuit == nil else { return giveUp(nil) }
            let (topology, part) = (client.gateway.topology, plan.parts[index])
            if part.keys.count > 1, plan.operations[part.operation].merge != nil {
                plan.splitAgain(index, topology.map, isolating: openSlot.take())
                isEntangled = false
            } else if crossShardJob != nil || exchange(&isEntangled, with: false)
                || !topology.areOnOneShard(plan.slots(of: part))
            {
                guard runAcrossShards(client) else { return }
                continue
            }
            switch retries?.nextStep(for: plan.parts[index].slot, client) {
            case .send(let member, let options):
                guard let circuit = client.circuit(to: member.index) else {
                    preconditionFailure("the link is not open")
                }
                return send(on: lane(of: circuit), options, client)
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
            isParted = true
            giveUp(nil)
            return true
        }
        let job = crossShardJob ?? CrossShardJob(command, plan.arguments(of: part), client, isApart: true)
        (crossShardJob, reply.version) = (job, client.session.version)
        guard job.advance(client, reply) else { return false }
        crossShardJob.take()?.end(client)
        plan.parts[nextPart].state = .ranAcrossShards(crossShardReplies.count)
        crossShardReplies.append(reply.unsent.array)
        (nextPart, retries) = (nextPart + 1, Retries(at: client.gateway.now))
        return true
    }

    private func giveUp(_ error: GatewayError?) {
        fail(nextPart, error)
        nextPart += 1
        retries?.skipRequest()
    }

    @inline(__always)
    private func lane(of circuit: Circuit) -> Int {
        if let lane = lanes.firstIndex(where: { $0.circuit === circuit }) { return lane }
        lanes.append(Lane(circuit: circuit))
        return lanes.count - 1
    }

    /// Sends `nextPart`.
    @inline(__always)
    private func send(on lane: Int, _ options: GuestOptions, _ client: Forwarder) {
        let (circuit, part) = (lanes[lane].circuit, plan.parts[nextPart])
        if lanes[lane].first < 0 {
            circuit.prepare(options)
            for source in scripts { circuit.send(.script, source) }
            (lanes[lane].first, circuit.owesWork) = (nextPart, true)
        } else {
            plan.parts[lanes[lane].last].next = nextPart
        }
        (lanes[lane].last, plan.parts[nextPart].state, plan.parts[nextPart].next) = (nextPart, .sent, -1)
        circuit.queue(plan.bytes(of: part))
        if part.writes { client.noteWrite(on: circuit.node) }
        flight.add(part, plan, lane: lane)
        nextPart += 1
    }

    // MARK: Receiving

    private func collect(from lane: Int, _ client: Forwarder) {
        let (circuit, gateway) = (lanes[lane].circuit, client.gateway)
        if circuit.link.isSilent {
            circuit.abandonIfHopeless(
                slot: plan.parts[lanes[lane].first].slot,
                retries ?? Retries(at: progressTime),
                gateway
            )
        }
        while case let index = lanes[lane].first, index >= 0, let event = circuit.nextEvent() {
            switch event {
            case .reply(let range) where lanes[lane].leadingCount < plan.parts[index].leadingReplyCount:
                lanes[lane].leadingCount += 1
                let reply = circuit.received[range]
                if reply.isError, leadingError == nil { leadingError = reply.headLine.text }
            case .reply(let range):
                plan.parts[index].state = .answered(lane: lane, range)
                removeFirst(of: lane)
                progressTime = gateway.now
                // While several parts are on their way, the retries belong to one that has failed.
                if retries != nil, flight.isEmpty, nextPart == index + 1 { retries = Retries(at: progressTime) }
            case .notice(.detour(let detour)): follow(detour, on: lane, gateway)
            case .notice: circuit.abandon(because: "a node has sent an unexpected notice")
            case .end(let ending): recover(from: ending, on: lane, gateway)
            }
        }
    }

    @inline(__always)
    private func removeFirst(of lane: Int) {
        (lanes[lane].first, lanes[lane].leadingCount) = (plan.parts[lanes[lane].first].next, 0)
        if lanes[lane].first < 0 { lanes[lane].circuit.owesWork = false }
        flight.removeOne()
    }

    /// Lets the first part of a lane be sent again. Returns whether no part before it is in the same situation.
    @discardableResult
    private func takeBackFirst(of lane: Int) -> Bool {
        let index = lanes[lane].first
        (plan.parts[index].state, leadingError) = (.unsent, nil)
        removeFirst(of: lane)
        if retries == nil { retries = Retries(at: progressTime) }
        defer { nextPart = min(nextPart, index) }
        return index < nextPart
    }

    /// The guest has run none of the lane's parts.
    private func follow(_ detour: Detour, on lane: Int, _ gateway: Gateway) {
        let index = lanes[lane].first
        let part = plan.parts[index]
        if takeBackFirst(of: lane) {
            retries?.note(detour, followsHint: plan.hasOneSlot(part), gateway)
            if detour.kind == .ask || detour.kind == .splitSlot { openSlot = detour.slot }
            isEntangled = detour.kind == .splitSlot || detour.kind == .ask && !plan.hasOneSlot(part)
        }
        while lanes[lane].first >= 0 { takeBackFirst(of: lane) }
        guard detour.kind == .missingScript else { return }
        let owned = plan.arguments(of: part)
        let source = withExtendedLifetime(owned) { gateway.executor.core.scripts.source(ofScript: owned.arguments[1]) }
        if let source { scripts = [source] } else { fail(index, .passed(detour.text)) }
    }

    private func recover(from ending: CircuitEnding, on lane: Int, _ gateway: Gateway) {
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

    /// Returns the reply to a part and its circuit; nil if the part has failed.
    func answer(to part: Plan.Part) -> (reply: Bytes, circuit: Circuit)? {
        guard case .answered(let lane, let range) = part.state else { return nil }
        return (lanes[lane].circuit.received[range], lanes[lane].circuit)
    }

    func writeReplies(to output: ReplyBuffer, _ gateway: Gateway) {
        var index = 0
        while index < plan.parts.count {
            let (part, start) = (plan.parts[index], index)
            index += 1
            if !part.isPiece, case .answered(let lane, let range) = part.state {
                let circuit = lanes[lane].circuit
                let isHuge = range.count > Multiplexer.portion && plan.parts.count == 1 && range.lowerBound == 0
                if isHuge, output.isEmpty {
                    circuit.moveReply(to: output)
                } else {
                    output.append(circuit.received[range])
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
            case .answered(let lane, let range): merger.add(lanes[lane].circuit.received[range])
            case .failed(let error): if failure == nil || errors[error]?.isUnknownOutcome == true { failure = error }
            case .ranAcrossShards(let reply): return crossShardReplies[reply].withBytes(output.append)
            case .unsent, .sent: preconditionFailure("a part has no reply")
            }
        }
        if let failure, errors[failure] == nil { return output.nullArray() }
        guard let error = failure.flatMap({ errors[$0] }) ?? merger.firstError.map(GatewayError.passed) else {
            return merger.write(parts, of: plan, to: output)
        }
        output.error(gateway.text(of: error, isPartial: plan.parts[parts.lowerBound].writes && merger.hasSuccess))
    }
}

extension Plan.Part {
    fileprivate var isUnsent: Bool { if case .unsent = state { true } else { false } }
}
