// Runs a request on all shards. For ranks of text, a first round collects their statistics.

internal import ApusCommands
internal import ApusEngine
internal import ApusInquiries
internal import ApusProtocol

extension Inquiry {
    static func isNeeded(forSearch call: Call) throws -> Bool { try isNeeded(for: call, "Search") }

    /// - Parameter conclusion: if set, it runs after a success, and sends the reply.
    static func run(_ submission: Submission, _ call: Call, then conclusion: ((Outlet) -> Void)? = nil) {
        run(submission.words, call) { inquiry in
            let catalog = inquiry.executor.core.catalog
            guard let schema = catalog.item(named: submission.words[1])?.schema else {
                throw submission.type.error(forUnknownIndex: submission.words[1])
            }
            var order = Order(fingerprint: schema.fingerprint, settings: catalog.settings)
            let (request, deadline) = try submission.parse(for: schema, order.settings, catalog.cursors)
            func finish(_ parts: [Part]) {
                if let conclusion { conclusion(inquiry.outlet) } else { inquiry.reply(to: request, parts, deadline) }
            }
            order.wantsOnlyStatistics = request.rankedLeg != nil
            inquiry.collect(order) { parts in
                guard order.wantsOnlyStatistics else { return finish(parts) }
                order.wantsOnlyStatistics = false
                order.statistics = parts.reduce(into: Statistics()) { $0.add($1.statistics) }
                inquiry.collect(order, then: finish)
            }
        }
    }

    private func collect(_ order: Order, then completion: @escaping ([Part]) -> Void) {
        collect(order.packed) { completion(try $0.map { try $0.withBytes(Part.init(packed:)) }) }
    }

    private func reply(to request: any Request, _ parts: [Part], _ deadline: Int64) {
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
        executor.core.catalog.scheduler.queries.run(on: executor) { [outlet] in
            outlet.send { try write.value($0, try outlet.budget(until: deadline)) }
        }
    }
}
