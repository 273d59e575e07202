// Runs a request on all shards, so that each document counts exactly once.
//
// Each part names its slots. If these overlap or leave a gap, slots have moved, and the inquiry begins again.
//
// MIGRATE moves the keys of an *open* slot one by one. Its owner answers first, and names the documents that it has.
// Only then does the receiver answer for the others. Keys move in that direction, so none can slip through.
//
// For ranks of text, a first round collects the statistics of all shards.

internal import ApusCluster
internal import ApusCommands
internal import ApusEngine
internal import ApusProtocol
internal import Synchronization

/// Thread: the client's worker.
final class Inquiry: @unchecked Sendable {
    private let submission: Submission
    private let session: Session
    private let outlet: Outlet
    private unowned let executor: Executor
    /// If set, it runs after a success, and sends the reply.
    private let conclusion: ((Outlet) -> Void)?
    private var firstFailureTime: Int64?

    private var catalog: Catalog { executor.core.catalog }

    /// Whether a client's command needs other nodes. Throws if it cannot reach them.
    static func isNeeded(for call: Call) throws -> Bool {
        let executor = call.executor
        guard let map = executor.slotMap else { return false }
        let (hasAllKeys, isAtomic) = (
            executor.core.catalog.ownership(in: map).hasAllKeys, executor.isInTransaction || executor.isInScript
        )
        let canAsk = executor.featureHost?.sharesDefinitions == true
        if hasAllKeys, map.isPrimary || !canAsk || isAtomic { return false }
        guard canAsk else { throw SearchError.needsSecret }
        guard !isAtomic else {
            throw SearchError("ERR Search on several shards cannot run in a transaction or a script")
        }
        guard call.session.gateway.role != .guest else {
            throw SearchError("ERR Only the entry node can ask all shards")
        }
        return true
    }

    static func run(_ submission: Submission, _ call: Call, then conclusion: ((Outlet) -> Void)? = nil) {
        let inquiry = Inquiry(submission, call, conclusion)
        // The gateway must not work while a command has locked the partitions.
        call.executor.core.post(.perform { _ in inquiry.begin() }, to: call.executor.index)
    }

    private init(_ submission: Submission, _ call: Call, _ conclusion: ((Outlet) -> Void)?) {
        (self.submission, self.conclusion) = (submission, conclusion)
        (session, outlet, executor) = (call.session, Outlet(call), call.executor)
    }

    private func begin() {
        attempt { [self] in
            guard let schema = catalog.item(named: submission.words[1])?.schema else {
                throw submission.type.error(forUnknownIndex: submission.words[1])
            }
            var order = Order(fingerprint: schema.fingerprint, settings: catalog.settings)
            let (request, deadline) = try submission.parse(for: schema, order.settings, catalog.cursors)
            order.wantsOnlyStatistics = request.rankedLeg != nil
            collect(order) { [self] parts in
                guard order.wantsOnlyStatistics else { return finish(request, parts, deadline) }
                order.wantsOnlyStatistics = false
                order.statistics = parts.reduce(into: Statistics()) { $0.add($1.statistics) }
                collect(order) { [self] in finish(request, $0, deadline) }
            }
        }
    }

    /// Runs a step. After an error that may pass, the inquiry begins again.
    private func attempt(_ step: () throws -> Void) {
        guard case .failure(let error) = Result(of: step) else { return }
        let since = firstFailureTime ?? Budget.now
        guard error.mayPass, !outlet.isAbandoned, Budget.now - since < executor.featureHost?.patienceMilliseconds ?? 0
        else {
            return outlet.send { _ in throw error }
        }
        guard exchange(&firstFailureTime, with: since) != nil else {
            return executor.core.post(.perform { _ in self.begin() }, to: executor.index)
        }
        catalog.scheduler.later(on: executor) { _ in self.begin() }
    }

    private func collect(_ order: Order, then completion: @escaping ([Part]) -> Void) {
        ask(.shards, order) { [self] parts in
            var (covered, supplement, open) = (SlotSet(), order, SlotSet())
            for part in parts {
                guard !covered.overlaps(part.slots) else { throw SearchError.slotsChanged }
                covered.formUnion(part.slots)
                open.formUnion(part.openSlots)
                supplement.openKeys += part.openKeys
            }
            guard let map = executor.core.conditions.current.slotMap,
                catalog.ownership(in: map).assigned.subtracting(covered).isEmpty
            else { throw SearchError.slotsChanged }
            guard !open.isEmpty else { return completion(parts) }
            supplement.openSlots = open
            // A receiver may have no slots yet.
            ask(.members, supplement) { others in
                for part in others { open.subtract(part.slots) }
                guard open.isEmpty else { throw SearchError.slotsChanged }
                completion(parts + others.filter { !$0.slots.isEmpty })
            }
        }
    }

    private func ask(_ audience: Audience, _ order: Order, then completion: @escaping ([Part]) throws -> Void) {
        executor.featureHost?.ask(audience, submission.words + [Order.mark, order.packed], for: session) {
            [self] reply in
            // The gateway is at work now, and must not be given the next question.
            let next = Handover { [self] in attempt { try completion(try reply.withBytes(Self.parts)) } }
            executor.core.post(.perform { _ in next.value() }, to: executor.index)
        }
    }

    /// Reads an array of strings, or throws the error that the reply is.
    private static func parts(in reply: Bytes) throws -> [Part] {
        var reader = ByteReader(reply)
        func line() throws -> [UInt8] {
            var line: [UInt8] = []
            while case let byte = try reader.read(1)[0], byte != UInt8(ascii: "\n") { line.append(byte) }
            return line.dropLast()
        }
        func count(after type: Unicode.Scalar) throws -> Int {
            let (type, line) = (UInt8(ascii: type), try line())
            guard line.first != UInt8(ascii: "-") else {
                throw SearchError(String(decoding: line.dropFirst(), as: UTF8.self))
            }
            guard line.first == type, let count = Int(Array(line.dropFirst()).shown), count >= 0 else {
                throw ByteReader.malformed
            }
            return count
        }
        var parts: [Part] = []
        for _ in 0..<(try count(after: "*")) {
            parts.append(try Part(packed: try reader.read(try count(after: "$"))))
            _ = try line()
        }
        return parts
    }

    private func finish(_ request: any Request, _ parts: [Part], _ deadline: Int64) {
        if let conclusion { return conclusion(outlet) }
        let write = Handover { (reply: ReplyBuffer, budget: Budget) in
            try request.write(try parts.map { try $0.unpackingRows(budget) }, to: reply, budget)
        }
        let isDone = outlet.sendIfDone { reply in
            do { try write.value(reply, Budget(isQuick: true)) } catch let error as SearchError
                where error == .takesLong
            { return false }
            return true
        }
        guard !isDone else { return }
        catalog.scheduler.queries.run(on: executor) { [outlet] in
            outlet.send { try write.value($0, try outlet.budget(until: deadline)) }
        }
    }
}
