// Counts or deletes the keys that match a pattern, and misses none while slots move or primaries fail.
//
// A round scans the primaries between two surveys. A slot is done if the second survey shows that its keys have stayed
// where they were scanned. The next round takes the other slots.

internal import ApusCluster
internal import ApusCoordination
internal import ApusLink
internal import ApusProtocol
internal import ApusSystem

struct KeySweep: Sendable {
    /// One scan of a primary.
    private struct Pass: Sendable {
        let node: Survey.Node
        var slots: SlotSet
        /// Whether the node imports these slots key by key.
        var isImport = false
        /// The matching keys of each slot.
        var counts: [Int: Int] = [:]
        var examples: [[UInt8]] = []
    }

    /// Small enough that a step takes less than a millisecond of a node.
    private static let stepKeyCount = 250
    private static let exampleCount = 5
    private static let passingRefusals: [ErrorKind?] = [
        .tryAgain, .clusterDown, .loading, .readOnly, .staleReplica, .tooFewReplicas, .slowScript, .roleChange,
    ]

    let cluster: RemoteCluster
    let pattern: String
    let database: Int
    let deletes: Bool
    /// Gets the keys that were found, or those that were deleted.
    let progress: ProgressCounter

    /// Returns the number of matching keys, and the names of a few.
    @discardableResult
    func run() throws -> (count: Int, examples: [[UInt8]]) {
        var (survey, done) = (try cluster.survey(), [Pass]())
        var lastSuccess = Clock.coarseMonotonicMilliseconds()
        while case let rest = done.reduce(survey.slots(ofDatabase: database), { $0.subtracting($1.slots) }),
            !rest.isEmpty
        {
            let (passes, failure) = try round(over: rest, survey)
            let earlier = exchange(&survey, with: try nextSurvey())
            let proven = rest.subtracting(unprovenSlots(of: passes, from: earlier, to: survey))
            // A successor may lack the last deletions of a primary.
            let lost = done.filter { !$0.node.hasSameData(in: survey) }
            done = done.map { pass in lost.reduce(into: pass) { $0.slots.subtract($1.slots) } }
            for var pass in passes {
                pass.slots.formIntersection(proven)
                done.append(pass)
            }
            done.removeAll { $0.slots.isEmpty }

            let now = Clock.coarseMonotonicMilliseconds()
            if !proven.isEmpty || !lost.isEmpty || earlier.epochs != survey.epochs { lastSuccess = now }
            guard proven.isEmpty else { continue }
            guard now - lastSuccess < Int64(patienceSeconds) * 1000,
                poll(forSeconds: 10, { Clock.coarseMonotonicMilliseconds() >= now + 500 })
            else { throw failure ?? AdminError("The owner of \(rest.summary) is unclear. Run `apus cluster check`.") }
        }
        let counts = done.flatMap { pass in pass.counts.filter { pass.slots.contains($0.key) }.values }
        return (counts.reduce(0, +), Array(done.flatMap(\.examples).prefix(Self.exampleCount)))
    }

    /// How long a failure may last. It leaves time for a failover after a node has been silent for one timeout.
    private var patienceSeconds: Int { cluster.access.timeoutMilliseconds / 1000 * 3 }

    private func nextSurvey() throws -> Survey {
        var survey: Survey?
        _ = poll(forSeconds: patienceSeconds) {
            survey = try? cluster.survey()
            return survey != nil
        }
        return try survey ?? cluster.survey()
    }

    /// Returns the complete passes, and a failure that may go away.
    private func round(over slots: SlotSet, _ survey: Survey) throws -> ([Pass], AdminError?) {
        let owners = survey.owners.map { Pass(node: $0, slots: $0.line.slots.intersection(slots)) }
        let importers = survey.nodes.filter(\.isPrimary).map {
            Pass(node: $0, slots: SlotSet($0.line.importing.keys).intersection(slots), isImport: true)
        }
        var (passes, failure) = ([Pass](), AdminError?.none)
        // The keys of an open slot move from the owner to the importer, so none escapes this order.
        for group in [owners, importers] {
            for result in concurrently(group.filter { !$0.slots.isEmpty }, { try scan($0, survey) }) {
                do { passes.append(try result.get()) } catch let error as AdminError
                    where error.cause == .connection || Self.passingRefusals.contains(error.refusal)
                { failure = error }
            }
        }
        return (passes, failure)
    }

    private func unprovenSlots(of passes: [Pass], from earlier: Survey, to later: Survey) -> SlotSet {
        func scannedSlots(of id: NodeID, isImport: Bool) -> SlotSet {
            // The epoch rises if a slot leaves and comes back.
            guard let pass = passes.first(where: { $0.node.id == id && $0.isImport == isImport }),
                pass.node.hasSameData(in: later), later[id]?.line.epoch == pass.node.line.epoch
            else { return SlotSet() }
            return pass.slots
        }
        var unproven = later.uncoveredSlots
        for owner in earlier.owners + later.owners {
            unproven.formUnion(owner.line.slots.subtracting(scannedSlots(of: owner.id, isImport: false)))
        }
        for open in earlier.openSlots + later.openSlots
        where !scannedSlots(of: open.heir, isImport: true).contains(open.slot) { unproven.insert(open.slot) }
        return unproven
    }

    private func scan(_ planned: Pass, _ survey: Survey) throws -> Pass {
        let (connection, placement) = (try cluster.connection(to: planned.node), survey.placement)
        // An address is no identity, and the survey is old by now.
        guard try connection.info("server")["run_id"] == planned.node.info["run_id"] else {
            throw AdminError("\(planned.node.address) has restarted.", cause: .connection)
        }
        try connection.select(database)
        var (pass, cursor) = (planned, "0")
        repeat {
            let reply = try connection.call("SCAN", cursor, "MATCH", pattern, "COUNT", Self.stepKeyCount)
            cursor = reply[0].text
            var keys: [(name: [UInt8], slot: Int)] = []
            for name in reply[1].elements.compactMap(\.bytes) {
                let slot = name.withBytes { placement.slot(of: $0, in: database) }
                guard pass.slots.contains(slot) else { continue }
                keys.append((name, slot))
                pass.counts[slot, default: 0] += 1
                if pass.examples.count < Self.exampleCount { pass.examples.append(name) }
            }
            progress.add(deletes && !keys.isEmpty ? try unlink(keys, in: &pass, connection) : keys.count)
        } while cursor != "0"
        // A failover right after the end should bring no key back. A slow replica is no reason to fail.
        if deletes, case let count = survey.replicas(of: pass.node.id).filter(\.isLinked).count, count > 0 {
            _ = try connection.attempt("WAIT", count, min(2000, cluster.access.timeoutMilliseconds / 2))
        }
        return pass
    }

    /// Returns the number of deleted keys. The pass loses the slots that have begun to move.
    private func unlink(_ keys: [(name: [UInt8], slot: Int)], in pass: inout Pass, _ connection: Connection) throws
        -> Int
    {
        let prelude: [Request] = pass.isImport ? [["ASKING"]] : []
        let requests = keys.flatMap { prelude + [["UNLINK", $0.name] as Request] }
        var count = 0
        for (index, reply) in try connection.pipeline(requests).enumerated() {
            let slot = keys[index / (prelude.count + 1)].slot
            switch reply.errorKind {
            case .ask? where pass.node.line.migrating[slot] != nil: break  // The importer comes next.
            case .ask?, .moved?: pass.slots.remove(slot)
            default: count += try connection.checked(reply, of: requests[index]).integer == 1 ? 1 : 0
            }
        }
        return count
    }
}

extension Survey {
    func slots(ofDatabase database: Int) -> SlotSet {
        placement.slot(ofDatabase: database).map { SlotSet([$0]) } ?? SlotSet(0..<slotCount)
    }

    fileprivate var epochs: [UInt64] { owners.map(\.line.epoch) }
}

extension Survey.Node {
    /// Whether the node is still a primary, and has neither restarted nor followed another node meanwhile.
    fileprivate func hasSameData(in survey: Survey) -> Bool {
        guard let later = survey[id], later.isUp, later.isPrimary else { return false }
        return ["run_id", "master_replid"].allSatisfy { later.info[$0] == info[$0] }
    }
}
