// CLIENT TRACKING and the commands about it: clients that cache values are told when keys change.

internal import ApusCluster
internal import ApusCommands
internal import ApusEngine
internal import ApusGateway
internal import ApusLink
internal import ApusProtocol
internal import ApusServer
internal import Synchronization

extension ClientCommands {
    static let trackingCommands = [tracking, caching, getRedirection, trackingInfo]

    private static let flags: CommandFlags = [.noscript, .loading, .stale]

    private static let tracking = Command(
        "client|tracking",
        "Sets whether this connection is told about changes of keys that it has read.",
        arity: .atLeast(3),
        flags: flags,
        group: .connection,
        since: "6.0.0",
        scope: .nothing,
        syntax: """
            status(ON | OFF) [REDIRECT <client-id:integer>] [PREFIX <prefix>*] [BCAST] [OPTIN] [OPTOUT] [NOLOOP]
            """
    ) { call throws(CommandError) in
        let request = try TrackingRequest(call)
        let target = request.targetID.flatMap { id in
            call.node.clientWorkers.withLock { $0[id] }.map { SessionAddress(worker: $0, id: id) }
        }
        // The entry node looks for the target.
        if call.wantsShare { return call.reply.integer(target == nil ? 0 : 1) }
        if request.isOn, call.executor.isRouted, !call.worker.needGateway().canGather {
            throw .text("ERR Client tracking on the gateway needs Apus 1.2 or later on all nodes")
        }
        if let id = request.targetID, target == nil {
            guard request.isOn, call.executor.isRouted else { return call.reply.error(missingTargetText) }
            return begin(request, lookingFor: id, call)
        }
        guard request.isOn else {
            call.executor.tracker.setTracking(nil, for: call.session)
            return call.reply.ok()
        }
        if let refusal = request.refusal(having: call.session.tracking) { return call.reply.error("ERR " + refusal) }
        begin(request, target: target, call.executor, call.session)
        guard let target else { return call.reply.ok() }
        call.askWorkers {
            if let client = $0.clients[target.id] { client.isTrackingTarget = true }
        } _: { _, reply in
            reply.ok()
        }
    }

    private static let missingTargetText = "ERR The client ID you want redirect to does not exist"

    /// Behind a load balancer, the target is often a client of another node.
    private static func begin(_ request: TrackingRequest, lookingFor id: Int64, _ call: Call) {
        let (executor, caller) = (call.executor, call.session.id)
        call.askMembers { shares, reply in
            guard let node = shares.members.first(where: { $0.share == .integer(1) })?.member.id,
                let session = executor.host.session(caller)
            else { return reply.error(missingTargetText) }
            if let refusal = request.refusal(having: session.tracking) { return reply.error("ERR " + refusal) }
            begin(request, target: SessionAddress(worker: 0, id: id), on: node, executor, session)
            reply.ok()
        }
    }

    private static func begin(
        _ request: TrackingRequest,
        target: SessionAddress?,
        on node: NodeID? = nil,
        _ executor: Executor,
        _ session: Session
    ) {
        var prefixes = (session.tracking?.prefixes ?? []) + request.prefixes
        // With BCAST and no prefix, the client is told about all keys.
        if request.options.contains(.broadcast), request.prefixes.isEmpty, !prefixes.contains([]) {
            prefixes.append([])
        }
        var tracking = Tracking(request.options, target: target, prefixes: prefixes)
        tracking.targetNode = node
        executor.tracker.setTracking(tracking, for: session)
    }

    private static let caching = Command(
        "client|caching",
        "Sets whether the keys of the next command are remembered, with OPTIN or OPTOUT.",
        arity: .exactly(3),
        flags: flags,
        group: .connection,
        since: "6.0.0",
        scope: .nothing,
        syntax: "mode(YES | NO)"
    ) { call throws(CommandError) in
        if let refusal = call.session.refusal(ofCaching: call.arguments[2]) { return call.reply.error(refusal) }
        call.session.tracking?.isCachingGiven = true
        call.reply.ok()
    }

    private static let getRedirection = Command(
        "client|getredir",
        "Returns the number of the connection that gets the messages of tracking.",
        arity: .exactly(2),
        flags: flags,
        group: .connection,
        since: "6.0.0",
        scope: .nothing
    ) { call throws(CommandError) in
        call.reply.integer(call.session.shownTrackingTarget)
    }

    private static let trackingInfo = Command(
        "client|trackinginfo",
        "Returns the options of tracking for this connection.",
        arity: .exactly(2),
        flags: flags,
        group: .connection,
        since: "6.2.0",
        scope: .nothing
    ) { call throws(CommandError) in
        let (reply, tracking) = (call.reply, call.session.tracking)
        var words = [tracking == nil ? "off" : "on"]
        if let tracking {
            let options = tracking.options
            if options.contains(.broadcast) { words.append("bcast") }
            if options.contains(.optIn) { words += tracking.isCachingGiven ? ["optin", "caching-yes"] : ["optin"] }
            if options.contains(.optOut) { words += tracking.isCachingGiven ? ["optout", "caching-no"] : ["optout"] }
            if options.contains(.noLoop) { words.append("noloop") }
            if tracking.isTargetGone { words.append("broken_redirect") }
        }
        reply.map(3)
        reply.bulk("flags")
        reply.set(words.count)
        for word in words { reply.bulk(word) }
        reply.bulk("redirect")
        reply.integer(call.session.shownTrackingTarget)
        reply.bulk("prefixes")
        let prefixes = tracking?.prefixes ?? []
        reply.array(prefixes.count)
        for prefix in prefixes { prefix.withBytes { reply.bulk($0) } }
    }
}

/// The arguments of CLIENT TRACKING.
private struct TrackingRequest: Sendable {
    let isOn: Bool
    private(set) var options: Tracking.Options = []
    private(set) var prefixes: [[UInt8]] = []
    private(set) var targetID: Int64?

    init(_ call: Call) throws(CommandError) {
        let words = call.arguments
        var index = 3
        while index < words.count {
            let hasValue = index + 1 < words.count
            if words[index].isWord("REDIRECT"), hasValue {
                guard targetID == nil else { throw .text("ERR A client can only redirect to a single other client") }
                index += 1
                targetID = try call.integer(index)
            } else if words[index].isWord("PREFIX"), hasValue {
                index += 1
                prefixes.append(words[index].array)
            } else if words[index].isWord("BCAST") {
                options.insert(.broadcast)
            } else if words[index].isWord("OPTIN") {
                options.insert(.optIn)
            } else if words[index].isWord("OPTOUT") {
                options.insert(.optOut)
            } else if words[index].isWord("NOLOOP") {
                options.insert(.noLoop)
            } else {
                throw .syntax
            }
            index += 1
        }
        isOn = words[2].isWord("ON")
        guard isOn || words[2].isWord("OFF") else { throw .syntax }
    }

    /// Returns the reason why the options cannot be combined with each other, or with the client's current options.
    /// Returns nil if they can.
    func refusal(having present: Tracking?) -> String? {
        if !options.contains(.broadcast), !prefixes.isEmpty { return "PREFIX option requires BCAST mode to be enabled" }
        if let present, present.options.contains(.broadcast) != options.contains(.broadcast) {
            return "You can't switch BCAST mode on/off " + Self.afterSwitchingOff
        }
        let isSelective = !options.isDisjoint(with: [.optIn, .optOut])
        if options.contains(.broadcast), isSelective { return "OPTIN and OPTOUT are not compatible with BCAST" }
        if options.isSuperset(of: [.optIn, .optOut]) { return "You can't specify both OPTIN mode and OPTOUT mode" }
        if let present, isSelective, present.options.union(options).isSuperset(of: [.optIn, .optOut]) {
            return "You can't switch OPTIN/OPTOUT mode " + Self.afterSwitchingOff
        }
        return options.contains(.broadcast) ? overlap(with: present?.prefixes ?? []) : nil
    }

    private static let afterSwitchingOff =
        "before disabling tracking for this client, and then re-enabling it with a different mode."

    /// Returns the error if a requested prefix overlaps with another requested one, or with one in `present`.
    private func overlap(with present: [[UInt8]]) -> String? {
        // After sorting, a prefix is directly followed by those that begin with it.
        let sorted = (prefixes + present).enumerated().sorted { $0.element.lexicographicallyPrecedes($1.element) }
        guard let pair = zip(sorted, sorted.dropFirst()).first(where: { $1.element.starts(with: $0.element) }) else {
            return nil
        }
        let (prefix, other) = pair.0.offset < pair.1.offset ? pair : (pair.1, pair.0)
        // BCAST without PREFIX adds the empty prefix, which may overlap with existing ones.
        guard prefix.offset < prefixes.count else { return prefixes.isEmpty ? nil : overlap(with: [pair.0.element]) }
        let kind = other.offset < prefixes.count ? "another provided" : "an existing"
        return "Prefix '\(prefix.element.text)' overlaps with \(kind) prefix '\(other.element.text)'. "
            + "Prefixes for a single client must not overlap."
    }
}
