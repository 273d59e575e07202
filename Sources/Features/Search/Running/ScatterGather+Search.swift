// Runs a request on all shards. For ranks of text, a first round collects their statistics.

internal import ApusCommands
internal import ApusEngine
internal import ApusProtocol
internal import ApusScatterGather

extension ScatterGather {
    static func isNeeded(forSearch call: Call) throws -> Bool { try isNeeded(for: call, "Search") }

    /// - Parameter conclusion: if set, it runs after a success, and sends the reply.
    static func run(_ submission: Submission, _ call: Call, then conclusion: ((DeferredReply) -> Void)? = nil) {
        run(submission.words, call) { scatterGather in
            let catalog = scatterGather.executor.core.catalog
            guard let schema = catalog.item(named: submission.indexName)?.schema else { throw submission.unknownIndex }
            var shardRequest = ShardRequest(
                fingerprint: schema.fingerprint,
                settings: SearchSettings(of: scatterGather.executor)
            )
            let (request, deadline) = try submission.parse(for: schema, shardRequest.settings, catalog.cursors)
            shardRequest.answerLimit = AnswerLimit(scatterGather.executor.queryMemory)
            if request.readsInPages { shardRequest.paging = submission.paging }
            func finish(_ parts: [ShardResult]) {
                // A node of version 1.1 has sent all its rows, so the others must do the same.
                if case .first = shardRequest.paging, parts.contains(where: \.isOfVersion11) {
                    shardRequest.paging = .none
                    scatterGather.collect(shardRequest, then: finish)
                } else if let conclusion {
                    conclusion(scatterGather.deferredReply)
                } else {
                    scatterGather.reply(to: request, parts, deadline)
                }
            }
            shardRequest.wantsOnlyStatistics = request.rankedSubquery != nil
            scatterGather.collect(shardRequest) { parts in
                guard shardRequest.wantsOnlyStatistics else { return finish(parts) }
                shardRequest.wantsOnlyStatistics = false
                shardRequest.statistics = parts.reduce(into: Statistics()) { $0.add($1.statistics) }
                scatterGather.collect(shardRequest, then: finish)
            }
        }
    }

    private func collect(_ shardRequest: ShardRequest, then completion: @escaping ([ShardResult]) -> Void) {
        collect(shardRequest.packed) { completion(try $0.map { try $0.withBytes(ShardResult.init(packed:)) }) }
    }

    private func reply(to request: any IndexRequest, _ parts: [ShardResult], _ deadline: Int64) {
        let write = UnsafeTransfer { (reply: ReplyBuffer, budget: Budget) in
            try request.write(try parts.map { try $0.unpackingRows(budget) }, to: reply, budget)
        }
        let memory = executor.core.memory.queries
        let isDone = deferredReply.sendIfDone { reply in
            do { try write.value(reply, Budget(isQuick: true, memory: memory)) } catch let error as SearchError
                where error == .takesLong
            { return false }
            return true
        }
        guard !isDone else { return }
        // The answers wait for a thread.
        let waiting = UnsafeTransfer(QueryMemory.Reservation(in: memory))
        do { try waiting.value.grow(by: parts.reduce(0) { $0 + $1.packedByteCount }) } catch {
            return deferredReply.send { _ in throw error }
        }
        executor.core.catalog.scheduler.queries.run(on: executor) { [deferredReply] in
            deferredReply.send { try write.value($0, try deferredReply.budget(until: deadline, memory)) }
            extendLifetime(waiting)
        }
    }
}
