// Decides which calls of a script can travel together, and leaves all others to the `CallDispatcher`.

internal import ApusCluster
internal import ApusCommands
internal import ApusEngine
internal import ApusProtocol
internal import ApusScripting

/// Thread: the worker's, on the attempt's fiber.
final class CallBatcher {
    private typealias Place = (node: NodeID, slot: Int?)

    /// The first waits of a script take all deferred calls along, which may save its last round trip. Later ones ask
    /// only one shard, which saves steps.
    private static let eagerWaitCount = 8

    private let dispatcher: CallDispatcher
    private let channel: StepChannel
    private let awaited: AwaitedCalls
    private var deferred = DeferredCalls()
    private var callCount = 0
    /// The place of each key of the present call.
    private var places: [Place] = []

    init(_ dispatcher: CallDispatcher, awaiting awaited: AwaitedCalls) {
        self.dispatcher = dispatcher
        self.awaited = awaited
        channel = dispatcher.channel
    }

    /// Whether no call so far needs another node.
    func usesOnly(_ node: NodeID) -> Bool {
        !dispatcher.hasUsedKeyspace && channel.shards.allSatisfy { $0.node == node }
            && deferred.nodes.allSatisfy { $0 == node }
    }

    /// Writes the reply of a call, or a null if the script drops it.
    func perform(_ call: ScriptCall, _ output: ReplyBuffer) throws(AttemptFailure) {
        callCount += 1
        let command = call.statement.command
        if !deferred.accepts(call) { try completeCalls() }
        let mayDefer =
            call.use != .whole && (command.fitsRun || command.traits.contains(.publishes))
            && !awaited.contains(callCount) && channel.topology.map.supports(.batchedCalls)
        guard mayDefer || !deferred.isEmpty, try findPlaces(of: call.statement), let first = places.first else {
            return try performAlone(call, output)
        }
        if !places.allSatisfy({ $0.node == first.node }) {
            guard mayDefer, deferParts(of: call) else { return try performAlone(call, output) }
        } else if mayDefer {
            add(call, number: call.use == .onlyError ? callCount : nil, at: first)
        } else {
            add(call, number: nil, at: first)
            let includesOthers = channel.task.waitCount < Self.eagerWaitCount || deferred.isDue(at: now)
            return try run(awaiting: (first.node, output), includesOthers: includesOthers)
        }
        output.null()
        try completeCallsIfDue()
    }

    func completeCalls() throws(AttemptFailure) { if !deferred.isEmpty { try run() } }

    func completeCallsIfDue() throws(AttemptFailure) { if deferred.isDue(at: now) { try run() } }

    private var now: Int64 { channel.transport.now }

    private func run(awaiting awaited: (node: NodeID, output: ReplyBuffer)? = nil, includesOthers: Bool = true)
        throws(AttemptFailure)
    {
        guard channel.topology.map.supports(.batchedCalls) else {
            throw .unavailable(reason: "a member has an older version")
        }
        // Swift tracks the access to a property by its thread, so none may last while the fiber is suspended.
        var calls = exchange(&deferred, with: DeferredCalls())
        try calls.run(channel, awaiting: awaited, includesOthers: includesOthers)
        deferred = calls
    }

    private func performAlone(_ call: ScriptCall, _ output: ReplyBuffer) throws(AttemptFailure) {
        // Each command names its database.
        if !call.statement.command.traits.contains(.selectsDatabase) { try completeCalls() }
        try dispatcher.perform(call, output)
    }

    private func add(_ call: ScriptCall, number: Int?, at place: Place) {
        if let slot = place.slot { dispatcher.plan.note(call.statement, in: slot, on: place.node) }
        deferred.add(call, number: number, for: place.node, slot: place.slot, at: now)
    }

    /// Returns false if the call may need other nodes than the owners of its slots.
    private func findPlaces(of statement: Statement) throws(AttemptFailure) -> Bool {
        let (command, arguments) = (statement.command, statement.words.arguments)
        places.removeAll(keepingCapacity: true)
        if command.keys.isEmpty {
            guard command.traits.contains(.publishes) else { return false }
            places.append((try dispatcher.publisher(preferring: deferred.nodes.first), nil))
            return true
        }
        guard !command.reachesOtherSlots(arguments), !command.reachesBeyondKeys(arguments),
            !channel.topology.map.lacks(command, arguments)
        else { return false }
        for key in dispatcher.learnKeys(of: statement) {
            guard case let slot = channel.slot(of: key), !dispatcher.plan.hasDepartures(in: slot) else { return false }
            places.append((try channel.owner(of: slot), slot))
        }
        return true
    }

    /// Splits DEL, MSET or their kin by shard. Returns false if the parts would not do what the whole does.
    private func deferParts(of call: ScriptCall) -> Bool {
        let whole = call.statement
        guard whole.command.merge(for: whole.words.arguments) != nil,
            let layout = KeyLayout(whole.command, whole.words.arguments), layout.count == places.count,
            layout.end <= whole.words.arguments.count
        else { return false }
        var (rest, part) = (Array(places.indices), call)
        while let place = rest.first.map({ places[$0] }) {
            let words = layout.words(whole.words, keys: rest.filter { places[$0].node == place.node })
            part.statement = Statement(whole.command, words, in: whole.database)
            add(part, number: callCount, at: place)
            rest.removeAll { places[$0].node == place.node }
        }
        return true
    }
}
