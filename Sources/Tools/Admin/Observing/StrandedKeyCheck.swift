// Finds keys on a primary that does not own their slot. No client can reach them.

internal import ApusCluster
internal import ApusCoordination
internal import ApusLink
internal import ApusProtocol

struct StrandedKeyCheck: Sendable {
    private let cluster: RemoteCluster
    private let survey: Survey

    private static let slotsPerRemedy = 8

    init(_ cluster: RemoteCluster, _ survey: Survey) { (self.cluster, self.survey) = (cluster, survey) }

    /// Whether a primary has keys of slots without an owner, which are then not lost.
    var findsUncoveredKeys: Bool {
        let slots = survey.uncoveredSlots
        return !slots.isEmpty
            && holders.contains { (try? !hasOnlyOwnKeys($0) && !keyCounts(in: slots, on: $0).isEmpty) == true }
    }

    var findings: [Finding] {
        let holders = holders
        do {
            let found = concurrently(holders) { [self] node in
                try hasOnlyOwnKeys(node) ? [:] : keyCounts(in: foreignSlots(of: node, survey), on: node)
            }
            return try zip(holders, found).compactMap { try confirm($1.get(), on: $0) }
        } catch {
            let text = "Keys in foreign slots were not searched."
            return [Finding(unchecked: text, after: error, needing: "CLUSTER COUNTKEYSINSLOT and SELECT")]
        }
    }

    /// The primaries with keys, except those that refuse or hold up reads.
    private var holders: [Survey.Node] {
        survey.witnesses.filter { $0.isPrimary && $0.info.keyCount > 0 && $0.info["loading"] != "1" }
            .filter { !NodeCheck($0, cluster, survey).lacksWriteQuorum }
    }

    /// Open and uncovered slots have findings of their own.
    private func foreignSlots(of node: Survey.Node, _ survey: Survey) -> SlotSet {
        let owned = SlotSet(0..<slotCount).subtracting(survey.uncoveredSlots)
        return owned.subtracting(node.line.slots).subtracting(SlotSet(survey.openSlots.map(\.slot)))
    }

    /// One command spares thousands, if the server has it. Clients may add and remove keys meanwhile, so it stands between
    /// two counts of all keys.
    private func hasOnlyOwnKeys(_ node: Survey.Node) throws -> Bool {
        let requests: [Request] = [
            ["INFO", "keyspace"], ["CLUSTER", "SLOT-STATS", "SLOTSRANGE", "0", "16383"], ["INFO", "keyspace"],
        ]
        var fits = false
        for _ in 0..<3 {
            let replies = try cluster.connection(to: node).pipeline(requests)
            guard replies.allSatisfy({ $0.error == nil }) else { return false }
            let (before, after) = (InfoFields(replies[0]).keyCount, InfoFields(replies[2]).keyCount)
            let own = replies[1].elements.reduce(0) { $0 &+ ($1[1].fields["key-count"]?.integer ?? 0) }
            if before == after { return own == before }
            fits = own >= min(before, after)
            if fits { break }
        }
        return fits
    }

    /// Returns the number of keys in each of these slots that has any.
    private func keyCounts(in slots: SlotSet, on node: Survey.Node) throws -> [Int: Int] {
        let connection = try cluster.connection(to: node)
        defer { try? connection.select(0) }
        var counts: [Int: Int] = [:]
        for database in node.info.keyCounts.keys where !slots.isEmpty {
            try connection.select(database)
            for (slot, reply) in zip(slots, try connection.callAll(slots.map { ["CLUSTER", "COUNTKEYSINSLOT", $0] })) {
                if let count = reply.integer, count > 0 { counts[slot, default: 0] += min(count, 1 << 32) }
            }
        }
        return counts
    }

    /// During a move and for a moment after it, both of its nodes have the keys. So only keys that stay count.
    private func confirm(_ suspects: [Int: Int], on node: Survey.Node) throws -> Finding? {
        var (counts, latest) = (suspects, survey)
        let areGone = try poll(forSeconds: 1) {
            guard !counts.isEmpty, try AtomicMover(cluster, node)?.isBusy != true else { return true }
            latest = try cluster.survey()
            guard let present = latest[node.id], present.isPrimary else { return true }
            counts = try keyCounts(
                in: foreignSlots(of: present, latest).intersection(SlotSet(counts.keys)),
                on: present
            )
            return counts.isEmpty
        }
        let calls = counts.keys.sorted().prefix(Self.slotsPerRemedy).compactMap { slot in
            latest.owners.first { $0.line.slots.contains(slot) }.map {
                node.address.clientCall("CLUSTER", "SETSLOT", slot, "IMPORTING", $0.id)
            }
        }
        guard !areGone, !calls.isEmpty else { return nil }
        let rest = counts.count > calls.count ? ", which names the next slots" : ""
        return Finding(
            .strandedKeys,
            "\(node.address) has \(counted(counts.values.reduce(0, +), "key")) in \(SlotSet(counts.keys).summary) "
                + "of other nodes. No client can reach them.",
            remedy: "To join them with the owner's keys, which win, run "
                + "\(calls.joined(separator: ", ")) and then \(toolCall("check", "--fix"))\(rest). Keys that clients have deleted since may return."
        )
    }
}
