// Fetches the scripts that a request names and the entry node lacks from the other members.
//
// EVAL thus costs no message, and a node that has started later knows the scripts, too. The request stays in the
// client's input, and runs after the search.

internal import ApusCluster
internal import ApusCommands
internal import ApusEngine
internal import ApusLink
internal import ApusProtocol
internal import ApusTransactions

final class ScriptSearch: GatewayJob {
    static let digestByteCount = 40
    private static let patienceMilliseconds: Int64 = 2000

    private let digests: [[UInt8]]
    private let deadline: Int64
    /// The members that have not answered.
    private var open: [(member: SlotMap.Member, stream: LinkStream?)]

    init(_ digests: [[UInt8]], _ gateway: Gateway) {
        self.digests = digests
        deadline = gateway.now + Self.patienceMilliseconds
        open = gateway.topology.map.members.filter { $0.supports(.scriptSearch) && !$0.isStallingReplica }.map {
            ($0, nil)
        }
    }

    /// Returns a member's answer to the frame `findScripts`: an array of the sources that it has.
    static func answer(to digests: Bytes, from scripts: ScriptRegistry) -> [UInt8] {
        var (sources, room) = ([[UInt8]](), 1 << 29)
        for end in stride(from: digestByteCount, through: digests.count, by: digestByteCount) {
            guard let source = scripts.source(ofScript: digests[end - digestByteCount..<end]), source.count <= room
            else { continue }
            sources.append(source)
            room -= source.count
        }
        return Request(words: sources).encoded
    }

    func advance(_ client: Forwarder, _ reply: ReplyBuffer) -> Bool {
        for index in open.indices.reversed() where isDone(index, client) { open.remove(at: index).stream?.abandon() }
        let scripts = client.gateway.executor.core.scripts
        client.wake(at: deadline)
        return open.isEmpty || client.gateway.now >= deadline
            || digests.allSatisfy { $0.withBytes { scripts.source(ofScript: $0) != nil } }
    }

    var isPreparing: Bool { true }

    func end(_ client: Forwarder) { for (_, stream) in open { stream?.abandon() } }

    private func isDone(_ index: Int, _ client: Forwarder) -> Bool {
        let gateway = client.gateway
        if let stream = open[index].stream {
            guard let event = stream.nextEvent() else { return stream.link.isSilent }
            if case .reply(let range) = event {
                stream.received[range].forEachElement { gateway.executor.core.scripts.remember($0.string) }
            }
            return true
        }
        let link = gateway.link(to: open[index].member)
        guard link.takesRequests else {
            client.wake(at: gateway.now + 1)
            // A member that is back answers the next attempt within a moment.
            return link.isSilent || link.hasFailed && link.openingMilliseconds ?? .max > 100
        }
        let stream = link.openFeed(for: client)
        stream.send(.findScripts, Array(digests.joined()))
        stream.owesWork = true
        open[index].stream = stream
        return false
    }
}

/// Decides whether a client's next request needs a `ScriptSearch`. Each request gets at most one.
struct MissingScripts {
    private enum State { case unchecked, due([[UInt8]]), searched(atCommandCount: Int64) }

    private var state = State.unchecked

    /// Returns the digests in a request for which this node has no script.
    @inline(__always)
    static func digests(in command: Command, _ arguments: Arguments, of client: Forwarder) -> [[UInt8]] {
        guard command.group == .scripting || command.runsTransaction else { return [] }
        let shard = ShardAccess(client.gateway.executor)
        var missing: Set<[UInt8]> = []
        func check(_ command: Command, _ arguments: Arguments) {
            for position in command.digestPositions(in: arguments) {
                let digest = arguments[position]
                guard digest.count == ScriptSearch.digestByteCount, !shard.hasScript(digest: digest) else { continue }
                missing.insert(digest.array)
            }
        }
        check(command, arguments)
        if command.runsTransaction, let transaction = client.session.transaction {
            for queued in transaction.queued { check(queued.command, queued.arguments.arguments) }
        }
        return missing.isEmpty ? [] : missing.sorted { $0.lexicographicallyPrecedes($1) }
    }

    /// Returns whether a search is due. The search stays due even if another worker stores the scripts meanwhile.
    @inline(__always)
    mutating func check(_ command: Command, _ arguments: Arguments, of client: Forwarder) -> Bool {
        switch state {
        case .due: return true
        case .searched(client.session.commandCount): return false
        case .unchecked, .searched: break
        }
        let missing = Self.digests(in: command, arguments, of: client)
        if !missing.isEmpty { state = .due(missing) }
        return !missing.isEmpty
    }

    /// Returns the search that must run before the request, if any.
    @inline(__always)
    mutating func search(before request: ParsedRequest, of client: Forwarder) -> ScriptSearch? {
        guard check(request.command, request.arguments, of: client), case .due(let digests) = state else { return nil }
        state = .searched(atCommandCount: client.session.commandCount)
        return ScriptSearch(digests, client.gateway)
    }

    /// Notes that the executor has answered requests. It does not count the requests that it has refused.
    mutating func noteAnswers() { if case .searched = state { state = .unchecked } }
}

extension Command {
    /// The positions of the arguments that name stored scripts.
    func digestPositions(in arguments: Arguments) -> Range<Int> {
        guard group == .scripting else { return 0..<0 }
        if case .script(let naming) = scope { return naming == .digest ? 1..<2 : 0..<0 }
        return name == "script|exists" || name == "script|show" ? 2..<arguments.count : 0..<0
    }
}
