// Commands that take from the first key that is ready, or read all that are, and may wait: BLPOP, LMPOP, XREAD.
//
// The keys form groups, each for one shard. The job tries one group at a time. If the command would block there, the
// remote session says so, and later only signals that a key may be ready. The job then tries that group again. So
// nothing is taken for a client that has been served or has timed out, and a wait can be repeated anywhere after a
// failover.
//
// A try that meets a dying node has an unknown outcome. So for a consumer that is idle, the remote session is first
// asked only to wait, and a failure of its node is no error.
//
// XREADGROUP first goes through all groups with a probe, so that no shard delivers entries if another one has an error.
// With streams in several groups, the remote sessions only peek, and an `AtomicStreamRead` gets the entries.
//
// If the two keys of BLMOVE are on different nodes, the remote session only waits, and a `CrossShardJob` moves the
// element. A transaction writes to the log, so it begins only when the source exists. LMOVE and SMOVE come here for the
// same reason.

internal import ApusCluster
internal import ApusCommands
internal import ApusEngine
internal import ApusProtocol
internal import ApusTransactions

final class BlockingJob: GatewayJob {
    private struct Group {
        enum State { case untried, trying, waiting, empty }

        /// The numbers of its keys.
        var keys: [Int]
        var state = State.untried
        /// Whether the remote session takes nothing, and only signals that a key exists.
        var onlyAsks = false
        /// Set while the group is tried or waits. Each has a stream of its own, because a remote session waits only
        /// once.
        var stream: LinkStream?
    }

    /// How BLMOVE goes on if its keys are on different nodes.
    private enum Move {
        case isDue
        case runs(CrossShardJob)
        case awaitsSource
    }

    /// Each group may need a remote session.
    private static let groupLimit = 1024
    private static let firstPassMilliseconds: Int64 = 1000

    private let command: Command
    private var words: [[UInt8]]
    /// Is sent instead of `words`, until all groups have answered it.
    private var probe: [[UInt8]]?
    /// Nil if the request cannot be split.
    private let layout: KeyLayout?
    /// Whether MAXCOUNT or MAXSIZE spans the groups, so that only a transaction can read them.
    private let hasLimits: Bool
    private var slots: [Int]
    private var placement: Placement
    private let startTime: Int64
    private var groups: [Group] = []
    private var retries: Retries
    /// The slots that move key by key. Their keys have a group each.
    private var openSlots: Set<Int> = []
    /// When the command times out, in steady milliseconds. It is known after the first remote session has begun to
    /// wait.
    private var deadline: Int64?
    /// The error of CLIENT UNBLOCK.
    private var unblockingError: String?
    /// The replies of the groups that had something.
    private var replies: [[UInt8]] = []
    private var nullReply: [UInt8]?
    private var failure: GatewayError?
    private var move: Move?
    private var hasTriedMove = false
    private var streamRead: AtomicStreamRead?
    /// The way in which an XREADGROUP only asks.
    private var peek: StreamPeek?

    init(_ request: ParsedRequest, _ client: Forwarder) {
        command = request.command
        words = request.arguments.arrays
        (slots, placement) = (Self.slots(of: command, request.arguments, client), client.gateway.topology.placement)
        layout = command.routing == .together ? nil : KeyLayout(command, request.arguments)
        hasLimits = StreamBudget(request.command, request.arguments) != nil
        startTime = client.gateway.now
        retries = Retries(at: client.gateway.now)
        regroup(client)
        // A transaction has a probe of its own.
        if groups.count > 1, !client.isPerKey || hasLimits, streamRead?.isDue != true {
            probe = command.groupProbe(for: request.arguments)
        }
        if command.routing == .allReady, streamRead == nil, client.gateway.topology.map.supports(.streamPeeks) {
            peek = StreamPeek(request.arguments)
        }
        for index in groups.indices { groups[index].onlyAsks = client.isIdleConsumer && mayOnlyAsk }
    }

    private var mayOnlyAsk: Bool { command.mayChangeAnything && (command.routing != .allReady || peek != nil) }

    private static func slots(of command: Command, _ arguments: Arguments, _ client: Forwarder) -> [Int] {
        let (topology, database) = (client.gateway.topology, client.session.database)
        let slots = topology.placement.slots(of: command, arguments, in: database)
        return slots.isEmpty ? [topology.homeSlot(in: database)] : slots
    }

    func stopWaiting(error: String?) {
        deadline = .min
        unblockingError = error
    }

    var isPreparing: Bool { if case .runs(let job) = move { job.isPreparing } else { streamRead?.isPreparing == true } }

    func end(_ client: Forwarder) {
        for group in groups { group.stream?.abandon() }
        if case .runs(let job) = move { job.end(client) }
        streamRead?.end(client)
    }

    func advance(_ client: Forwarder, _ reply: ReplyBuffer) -> Bool {
        assert(groups.count { $0.state == .trying } <= 1, "at most one pop is on its way")
        if case .runs(let job) = move { collect(from: job, client) }
        // The group that is being tried comes first. Its outcome decides whether the others matter.
        if let index = groups.firstIndex(where: { $0.state == .trying }) { collect(from: index, client) }
        guard !groups.contains(where: { $0.state == .trying }) else { return false }
        guard readStreamsIfDue(client) else { return false }
        for index in groups.indices where replies.isEmpty && groups[index].state == .waiting {
            collect(from: index, client)
        }

        if probe != nil, groups.allSatisfy({ $0.state == .empty }) {
            probe = nil
            for index in groups.indices { groups[index].state = .untried }
        }
        // Even the shortest timeout leaves time to try each group once.
        let end = max(deadline ?? .max, client.isBlocked ? .min : startTime + Self.firstPassMilliseconds)
        let isOver = client.gateway.now >= end
        let hasEnough = !replies.isEmpty && (command.routing != .allReady || client.isBlocked || streamRead != nil)
        if failure == nil, !isOver, !hasEnough {
            if groups.contains(where: { $0.state == .untried }) { tryNext(client) }
            let isOpen = groups.contains { $0.state == .untried || $0.state == .trying }
            if failure == nil, isOpen || replies.isEmpty && deadline != nil {
                if !isOpen { client.noteBlocked() }
                if let deadline { client.wake(at: isOpen ? end : deadline) }
                return false
            }
        }
        client.isIdleConsumer = client.isBlocked
        // Its remote sessions end with it, so no node would report a change of the keys that it has read.
        if !command.mayChangeAnything, client.session.tracking?.remembersKeys == true, let layout {
            client.feeds?.tracking?.add(InvalidatedKeys(keys: slots.indices.map { words[layout.position(ofKey: $0)] }))
        }
        write(to: reply, client.gateway)
        return true
    }

    // MARK: Groups

    /// Forms the groups of the keys that are not done yet. Their waits end.
    private func regroup(_ client: Forwarder) {
        let topology = client.gateway.topology
        let done = groups.filter { $0.state == .empty }
        let doneKeys = Set(done.flatMap(\.keys))
        for group in groups { group.stream?.abandon() }
        groups = []
        guard let layout else {
            groups = [Group(keys: Array(slots.indices))]
            if !topology.areOnOneShard(slots) { move = move ?? .awaitsSource }
            return
        }
        func areTogether(_ one: Int, _ other: Int) -> Bool {
            let pair = [slots[one], slots[other]]
            return openSlots.isDisjoint(with: pair) && topology.areOnOneShard(pair)
        }
        var splitter = KeySplitter<Int>()
        splitter.begin(slots.indices.filter { !doneKeys.contains($0) })
        while splitter.nextPart(onlyNeighbors: command.routing != .allReady, areTogether: areTogether) {
            groups.append(Group(keys: splitter.part))
            guard groups.count <= Self.groupLimit else {
                return failure = .passed(
                    "ERR The keys change between shards more than \(Self.groupLimit) times, which is the gateway's limit"
                )
            }
        }
        groups += done
        if command.routing == .allReady, groups.count > 1, streamRead == nil, replies.isEmpty,
            !client.isPerKey || hasLimits, topology.map.supports(.streamPeeks)
        {
            streamRead = AtomicStreamRead(command, words, layout, expectsEntries: !client.isIdleConsumer)
        }
    }

    private func tryNext(_ client: Forwarder) {
        let gateway = client.gateway
        if exchange(&placement, with: gateway.topology.placement) != gateway.topology.placement {
            let owned = OwnedArguments(words)
            slots = withExtendedLifetime(owned) { Self.slots(of: command, owned.arguments, client) }
            regroup(client)
        }
        if groups.contains(where: { $0.state == .untried && !gateway.topology.areOnOneShard($0.keys.map { slots[$0] }) }
        ) {
            regroup(client)
        }
        guard streamRead?.isDue != true else { return client.alert() }
        guard failure == nil, let index = groups.firstIndex(where: { $0.state == .untried }) else { return }
        if case .isDue = move {
            move = .runs(CrossShardJob(command, OwnedArguments(words), client))
            groups[index].state = .trying
            return client.alert()
        }
        switch retries.nextAction(for: slots[groups[index].keys[0]], client, failsFast: client.failsFast(command)) {
        case .wait: break
        case .giveUp(let error):
            // A command that waits anyway outlasts any failure, except in a cache.
            guard deadline != nil, !client.failsFast(command) else { return failure = error }
            retries = Retries(at: gateway.now)
            client.wake(at: gateway.now + 50)
        case .send(let member, var options):
            if client.isBlocked { options.waitedMilliseconds = UInt32(clamping: gateway.now - startTime) }
            options.onlyWaits = move != nil || groups[index].onlyAsks && peek == nil
            let stream = gateway.link(to: member).openStream(for: client)
            stream.prepare(options)
            request(for: groups[index]).withBytes(stream.queue)
            stream.flush()
            groups[index].stream = stream
            groups[index].state = .trying
            stream.owesWork = true
        }
    }

    private func request(for group: Group) -> [UInt8] {
        let question = streamRead?.peekRequest(for: words) ?? (group.onlyAsks ? peek?.request(for: words) : nil)
        let (buffer, owned) = (ReplyBuffer(capacity: 256), OwnedArguments(probe ?? question ?? words))
        if let layout {
            layout.write(owned.arguments, keys: group.keys, to: buffer)
        } else {
            // A remote session that only waits must serve all keys of the request.
            let sent = move == nil ? words : command.requestForSource(of: words)
            buffer.array(sent.count)
            for word in sent { word.withBytes(buffer.bulk) }
        }
        return withExtendedLifetime(owned) { buffer.unsent.array }
    }

    private func mayTake(from group: Group) -> Bool {
        command.mayChangeAnything && !group.onlyAsks && move == nil && probe == nil && streamRead == nil
    }

    // MARK: Events

    private func collect(from index: Int, _ client: Forwarder) {
        guard let stream = groups[index].stream else { return }
        let (gateway, slot) = (client.gateway, slots[groups[index].keys[0]])
        stream.abandonIfUnresponsive(slot: slot, retries, failsFast: client.failsFast(command), gateway)
        while groups[index].stream != nil, let event = stream.nextEvent() {
            let wasTrying = groups[index].state == .trying
            switch event {
            case .notice(.waiting(let milliseconds, let replacements)):
                beginWaiting(index, milliseconds, replacements, gateway)
            case .notice(.ready):
                finish(index, as: .untried)
                groups[index].onlyAsks = false
                // A source with too few elements is ready at once, again and again.
                if !hasTriedMove || !wasTrying {
                    retries = Retries(at: gateway.now)
                } else {
                    retries.note("it waits", gateway)
                }
                if move != nil { move = .isDue }
            case .notice(.redirect(let redirect)):
                finish(index, as: .untried)
                let hasOneSlot = groups[index].keys.allSatisfy { slots[$0] == slot }
                retries.note(redirect, followsHint: hasOneSlot || move != nil, gateway)
                if layout == nil, move == nil, redirect.kind == .splitSlot || redirect.kind == .ask && !hasOneSlot {
                    move = .isDue
                }
                guard redirect.kind == .ask || redirect.kind == .splitSlot, layout != nil, groups[index].keys.count > 1
                else { return }
                openSlots.insert(redirect.slot)
                return regroup(client)
            case .reply(let range):
                let answer = stream.received[range]
                if answer.isError {
                    failure = GatewayError(reply: answer)
                } else if answer.isNull {
                    nullReply = answer.array
                    if !wasTrying { deadline = .min }  // CLIENT UNBLOCK has ended the wait of the remote session.
                } else if probe == nil, streamRead != nil {
                    streamRead?.noteEntries()
                    retries = Retries(at: gateway.now)
                    return finish(index, as: .untried)
                } else if probe == nil, peek != nil, exchange(&groups[index].onlyAsks, with: false) {
                    retries = Retries(at: gateway.now)
                    return finish(index, as: .untried)
                } else if probe == nil {
                    replies.append(answer.array)
                    if command.mayChangeAnything { client.noteWrite(on: stream.node) }
                }
                finish(index, as: .empty)
                retries = Retries(at: gateway.now)
            case .end(let ending):
                finish(index, as: .untried)
                switch ending {
                case .lost(let reason) where wasTrying && mayTake(from: groups[index]):
                    failure = .unknownOutcome(reason: reason)
                case .lost(let reason): retries.note(reason, gateway)
                case .refused(let error): failure = .passed(error)
                case .killed: break
                }
            }
        }
    }

    private func collect(from job: CrossShardJob, _ client: Forwarder) {
        let reply = ReplyBuffer(capacity: 256)
        reply.version = client.session.version
        guard job.advance(client, reply) else { return }
        job.end(client)
        move = .awaitsSource
        hasTriedMove = true
        guard reply.unsent.isNull, command.flags.contains(.blocking) else {
            replies.append(reply.unsent.array)
            return groups[0].state = .empty
        }
        groups[0].state = .untried
        if deadline == nil {
            // The command has checked its timeout. Each argument before it is one word.
            let position = command.documentedArguments.firstIndex { $0.name == "timeout" }
            let milliseconds = position.flatMap { words[$0 + 1].withBytes { parseLongDouble($0)?.thousandfold } }
            setDeadline(after: milliseconds == 0 ? nil : milliseconds)
        }
        client.noteBlocked()
    }

    /// Returns false while a transaction runs.
    private func readStreamsIfDue(_ client: Forwarder) -> Bool {
        guard failure == nil, var read = streamRead, read.isDue else { return true }
        let outcome = read.advance(&words, client)
        streamRead = read
        switch outcome {
        case nil: return false
        case .reply(let answer): replies = [answer]
        case .nothing(let milliseconds): if deadline == nil { setDeadline(after: milliseconds) }
        case .tooLarge(let error): if hasLimits { replies = [error] } else { streamRead = nil }
        case .postponed: retries.note("a shard of its streams is unavailable", client.gateway)
        }
        return true
    }

    private func setDeadline(after milliseconds: Int64?) {
        // The clock counts whole milliseconds, and a command must not time out early.
        let (time, isEndless) = (startTime + 1).addingReportingOverflow(milliseconds ?? .max)
        deadline = isEndless ? .max : time
    }

    private func finish(_ index: Int, as state: Group.State) {
        groups[index].stream.take()?.abandon()
        groups[index].state = state
    }

    private func beginWaiting(_ index: Int, _ milliseconds: Int64?, _ replacements: [Int: [UInt8]], _ gateway: Gateway)
    {
        groups[index].state = .waiting
        // The wait may have to be repeated on a node that fails, too.
        groups[index].onlyAsks = mayOnlyAsk
        retries = Retries(at: gateway.now)
        groups[index].stream?.owesWork = false
        if deadline == nil { setDeadline(after: milliseconds) }
        // XREAD has turned `$` into an id, so that no entry is missed when the group is tried again.
        var place = 0
        layout?.forEachPosition(of: groups[index].keys, wordCount: words.count) { position in
            if let text = replacements[place] { words[position] = text }
            place += 1
        }
    }

    // MARK: The reply

    private func write(to reply: ReplyBuffer, _ gateway: Gateway) {
        // Entries that a group has taken must reach the client, even if another group has failed.
        if let failure, replies.isEmpty || !command.mayChangeAnything { return gateway.write(failure, to: reply) }
        guard replies.count <= 1 else { return writeStreams(to: reply) }
        if let only = replies.first ?? (deadline == nil ? nullReply : nil) { return only.withBytes(reply.append) }
        if let unblockingError { reply.error(unblockingError) } else { reply.nullArray() }
    }

    private func writeStreams(to reply: ReplyBuffer) {
        guard let layout else { return }
        let names = slots.indices.map { words[layout.position(ofKey: $0)] }
        replies.withEachBytes { replies in
            var merger = ReplyMerger()
            for part in replies { merger.add(part, keys: []) }
            merger.write(for: command, keyNames: names, to: reply)
        }
    }
}
