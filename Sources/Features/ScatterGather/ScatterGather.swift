// Runs a command without keys on all shards, so that each key counts exactly once.
//
// Each answer names its slots. If these overlap or leave a gap, slots have moved, and the query begins again.
//
// MIGRATE moves the keys of an *open* slot one by one. Its owner answers first, and names the keys that it has. Only
// then does the receiver answer for the others. Keys move in that direction, so none can slip through.

internal import ApusCluster
package import ApusCommands
package import ApusEngine
internal import ApusProtocol
internal import ApusSystem

/// Thread: the client's worker.
package final class ScatterGather: @unchecked Sendable {
    package let deferredReply: DeferredReply
    package unowned let executor: Executor
    private let session: Session
    private let words: [[UInt8]]
    private let start: (ScatterGather) throws -> Void
    /// In monotonic nanoseconds.
    private var firstFailureTime: Int64?

    /// Whether a client's command needs other nodes. Throws if it cannot reach them.
    ///
    /// - Parameter subject: begins the text of an error.
    package static func isNeeded(for call: Call, _ subject: StaticString) throws -> Bool {
        let executor = call.executor
        guard let map = executor.slotMap else { return false }
        let (canAsk, isAtomic) = (
            executor.featureHost?.sharesDefinitions == true, executor.isInTransaction || executor.isInScript
        )
        if map.ownership.hasAllKeys, map.isPrimary || !canAsk || isAtomic { return false }
        guard canAsk else { throw TextError.needsSecret(subject) }
        if executor.mayAskShards { return true }
        guard !isAtomic else {
            throw TextError("ERR \(subject) on several shards cannot run in a transaction or a script")
        }
        guard call.session.router?.servesAnotherNode != true else {
            throw TextError("ERR Only the entry node can ask all shards")
        }
        return true
    }

    /// Leaves a gap for the reply of the call.
    ///
    /// - Parameters:
    ///   - words: the command that the shards get.
    ///   - start: calls `collect`, and at last sends the reply to `deferredReply`. After an error that may pass,
    ///     it runs again.
    package static func run(_ words: [[UInt8]], _ call: Call, _ start: @escaping (ScatterGather) throws -> Void) {
        let scatterGather = ScatterGather(words, call, start)
        // The gateway must not work while a command has locked the partitions.
        call.executor.core.post(.perform { _ in scatterGather.begin() }, to: call.executor.index)
    }

    private init(_ words: [[UInt8]], _ call: Call, _ start: @escaping (ScatterGather) throws -> Void) {
        self.words = words
        self.start = start
        session = call.session
        deferredReply = DeferredReply(call)
        executor = call.executor
    }

    private func begin() { attempt { try start(self) } }

    private func attempt(_ step: () throws -> Void) {
        guard case .failure(let error) = Result(catching: step) else { return }
        let now = Clock.monotonicNanoseconds()
        let (since, patience) = (firstFailureTime ?? now, executor.featureHost?.patienceMilliseconds ?? 0)
        guard TextError("\(error)").mayPass, !deferredReply.isAbandoned, (now - since) / 1_000_000 < patience else {
            return deferredReply.send { _ in throw error }
        }
        guard exchange(&firstFailureTime, with: since) != nil else {
            return executor.core.post(.perform { _ in self.begin() }, to: executor.index)
        }
        executor.later { _ in self.begin() }
    }

    /// Asks all shards, and gives `completion` the contents of their answers.
    package func collect(_ content: [UInt8], then completion: @escaping ([[UInt8]]) throws -> Void) {
        ask(.shards, ScatterRequest(content: content)) { [self] answers in
            var (covered, open) = (SlotSet(), SlotSet())
            for answer in answers {
                guard !covered.overlaps(answer.slots) else { throw TextError.slotsChanged }
                covered.formUnion(answer.slots)
                open.formUnion(answer.openSlots)
            }
            guard let map = executor.core.conditions.current.slotMap,
                map.ownership.assigned.subtracting(covered).isEmpty
            else { throw TextError.slotsChanged }
            guard !open.isEmpty else { return try completion(answers.map(\.content)) }
            // A receiver may have no slots yet.
            ask(.members, ScatterRequest(content: content, openSlots: open, openKeys: answers.flatMap(\.openKeys))) {
                others in
                for answer in others { open.subtract(answer.slots) }
                guard open.isEmpty else { throw TextError.slotsChanged }
                try completion((answers + others.filter { !$0.slots.isEmpty }).map(\.content))
            }
        }
    }

    private func ask(
        _ audience: Audience,
        _ scatterRequest: ScatterRequest,
        then completion: @escaping ([ScatterReply]) throws -> Void
    ) {
        executor.featureHost?.ask(audience, words + scatterRequest.words, for: session) { [self] reply in
            // The gateway is at work now, and must not be given the next request.
            let next = UnsafeTransfer { [self] in attempt { try completion(try reply.withBytes(ScatterReply.all(in:))) }
            }
            executor.core.post(.perform { _ in next.value() }, to: executor.index)
        }
    }
}
