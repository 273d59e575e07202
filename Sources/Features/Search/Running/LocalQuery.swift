// Runs a request on the documents of this node.
//
// It begins on the worker, while all partitions are locked. If it needs more than a millisecond or the disk, it begins
// again on a thread, with the same snapshot. In a transaction or a script, it stays on the worker.

internal import ApusCluster
internal import ApusCommands
internal import ApusEngine
internal import ApusKeyspace
internal import ApusProtocol
internal import ApusScatterGather
internal import ApusSystem

struct LocalQuery: Sendable {
    private let submission: Submission
    /// Nil if this node has all documents, and writes the reply.
    private let scatterRequest: ScatterRequest?
    private let shardRequest: ShardRequest?
    private let allows: (@Sendable (Bytes) -> Bool)?
    /// In Unix milliseconds.
    private let startTime: Int64

    /// All that a thread needs.
    private struct Work {
        let request: any IndexRequest
        let snapshot: IndexSnapshot
        let scope: Scope
        let coverage: Coverage
        let deadline: Int64
        /// Whether the snapshot is still one of database 0.
        let isCurrent: @Sendable () -> Bool
    }

    private enum Delay {
        case scan
        case thread(Work)
    }

    static func run(_ submission: Submission, _ scatterRequest: ScatterRequest?, _ call: Call) throws {
        let executor = call.executor
        let shardRequest = try scatterRequest.map { try ShardRequest(packed: $0.content) }
        let query = LocalQuery(
            submission: submission,
            scatterRequest: scatterRequest,
            shardRequest: shardRequest,
            allows: executor.keyFilter(),
            startTime: call.now
        )
        let mayLeave = !executor.isInTransaction && !executor.isInScript && executor.featureHost != nil
        if let delay = try query.attempt(call, mayLeave: mayLeave, call.reply) {
            query.resume(after: delay, DeferredReply(call), executor)
        }
    }

    /// Returns nil if it has written the reply.
    private func attempt(_ call: Call, mayLeave: Bool, _ reply: ReplyBuffer) throws -> Delay? {
        let catalog = call.executor.core.catalog
        guard let item = catalog.item(named: submission.indexName),
            shardRequest?.fingerprint ?? item.schema.fingerprint == item.schema.fingerprint
        else {
            throw shardRequest == nil ? submission.unknownIndex : SearchError.otherDefinition
        }
        let (request, deadline) = try submission.parse(
            for: item.schema,
            shardRequest?.settings ?? SearchSettings(of: call.executor),
            catalog.cursors
        )
        let mayLeave = mayLeave && !request.changesKeys
        if !item.index.isComplete, !call.executor.core.conditions.current.isLoading {
            let mustFinish = !mayLeave && request.waitsForScan
            _ = item.index.continueScan(
                call,
                until: mustFinish ? .max : Clock.monotonicNanoseconds() + Scheduler.sliceNanoseconds
            )
        }
        guard item.index.isComplete || !request.waitsForScan else {
            guard mayLeave, Budget.now < deadline else { throw mayLeave ? SearchError.isBuilding : SearchError.isBusy }
            return .scan
        }
        guard item.index.expireFields(call, for: startTime, mayWait: mayLeave) else {
            guard Budget.now < deadline else { throw SearchError.timeout }
            return .scan
        }
        let coverage = try Coverage(scatterRequest, call)
        let work = Work(
            request: request,
            snapshot: item.index.snapshot(call, as: item.schema),
            scope: Scope(now: call.now, slots: coverage.slots, allows: allows, excludedKeys: coverage.excludedKeys),
            coverage: coverage,
            deadline: deadline,
            isCurrent: { [index = item.index, generation = item.index.generation] in index.generation == generation }
        )
        let mark = reply.mark
        do {
            let budget = Budget(isQuick: mayLeave, deadline: deadline, memory: call.executor.queryMemory)
            try answer(work, .worker(call, mayLeave: mayLeave), budget, reply)
            return nil
        } catch {
            reply.rewind(to: mark)
            guard error as? SearchError == .takesLong else { throw error }
            return .thread(work)
        }
    }

    private func resume(after delay: Delay, _ deferredReply: DeferredReply, _ executor: Executor) {
        let (core, worker, scheduler) = (executor.core, executor.index, executor.core.catalog.scheduler)
        guard case .thread(let work) = delay else {
            scheduler.startScans(of: core.catalog, executor)
            return executor.later { retry(deferredReply, $0) }
        }
        let (shared, memory) = (UnsafeTransfer((work, QueryMemory.Reservation(in: core.memory.queries))), core.memory)
        do { try shared.value.1.grow(by: submission.byteCount) } catch {
            return deferredReply.send { _ in throw error }
        }
        scheduler.queries.run(on: executor) {
            memory.withCopiesOfIndexes {
                deferredReply.send { reply in
                    let work = shared.value.0
                    let budget = try deferredReply.budget(until: work.deadline, memory.queries)
                    try answer(work, .thread(core, worker: worker, work.isCurrent), budget, reply)
                }
            }
        }
    }

    private func retry(_ deferredReply: DeferredReply, _ executor: Executor) {
        guard !deferredReply.isAbandoned else { return }
        executor.withPartitions(executor.core.partitions.all) {
            _ = deferredReply.sendIfDone { reply in
                guard let delay = try attempt(executor.call, mayLeave: true, reply) else { return true }
                resume(after: delay, deferredReply, executor)
                return false
            }
        }
    }

    private func answer(_ work: Work, _ place: Context.Place, _ budget: Budget, _ reply: ReplyBuffer) throws {
        var (snapshot, part, start) = (work.snapshot, ShardResult(), Clock.monotonicNanoseconds())
        try snapshot.restrict(to: work.scope, budget)
        if shardRequest?.wantsOnlyStatistics == true, let subquery = work.request.rankedSubquery {
            part.statistics = try subquery.statistics(
                of: try subquery.clauses(in: snapshot, budget),
                in: snapshot,
                budget
            )
        } else {
            let context = Context(
                place: place,
                budget: budget,
                isJSON: snapshot.schema.definition.isJSON,
                scope: work.scope,
                hasAllDocuments: shardRequest == nil,
                isSupplement: scatterRequest?.isSupplement == true,
                paging: shardRequest?.paging ?? submission.paging
            )
            part = try work.request.answer(in: snapshot, statistics: shardRequest?.statistics, context)
        }
        part.microseconds = Int((Clock.monotonicNanoseconds() - start) / 1000)
        guard let shardRequest else { return try work.request.write([part], to: reply, budget) }
        let openSlots = work.coverage.openSlots
        let openKeys = openSlots.isEmpty ? [] : try snapshot.keys(inSlots: openSlots.contains, budget)
        let byteCount = part.lists.joined().reduce(part.laterKeys?.bytes.count ?? 0) { $0 + $1.byteCount }
        try budget.spend(byteCount / 4)
        try budget.hold(2 * byteCount)
        let content = part.packed(knowsJSON: shardRequest.answerLimit != nil)
        try shardRequest.answerLimit?.check(content.count)
        work.coverage.answer(with: content, openKeys: openKeys, to: reply)
    }
}
