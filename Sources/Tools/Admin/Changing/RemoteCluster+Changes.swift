// Turns what an operator asks for into a goal of the planner. Nothing here changes the slots or the members.

package import ApusCluster
internal import ApusCoordination
internal import ApusLink
internal import ApusProtocol

extension RemoteCluster {
    /// Plans a new cluster. The entry must be among `addresses`.
    package func creating(_ addresses: [NodeAddress], replicas: Int) throws -> Change {
        let nodes = try askAll(addresses)
        let ids = Set(nodes.map(\.id))
        for node in nodes {
            if let other = node.view.first(where: { !ids.contains($0.id) }) {
                throw AdminError(
                    "\(node.address) is in a cluster with \(other.address) already. Use `apus cluster add` to grow it."
                )
            }
            if node.view.count == 1, node.line.slots.isEmpty { try requireEmpty(node) }
        }
        var draft = Draft(self, Survey(nodes: []))
        for node in nodes { draft.admit(node) }
        try draft.plan(.form(replicas: replicas))
        var change = draft.change(awaiting: Array(ids))
        if draft.layout.primaries.count < 3, replicas > 0 {
            change.remarks.append("With fewer than three primaries, no majority is left to replace one that fails.")
        }
        return change
    }

    /// - Parameter primary: the node that replicas copy; nil lets the planner choose.
    package func adding(_ addresses: [NodeAddress], asReplicas: Bool, of primary: String?) throws -> Change {
        var draft = try Draft(steady: self)
        let nodes = try askAll(addresses)
        for node in nodes {
            if draft.survey[node.id] == nil {
                try requireEmpty(node)
                guard
                    node.view.allSatisfy({ line in draft.survey[line.id] != nil || nodes.contains { $0.id == line.id } }
                    )
                else {
                    throw AdminError(
                        "\(node.address) belongs to another cluster. \(node.address.clientCall("CLUSTER", "RESET")) takes it out."
                    )
                }
            }
            draft.admit(node)
        }
        let wanted = try primary.map { try draft.survey.member(named: $0).id }
        try draft.plan(.join(nodes.map(\.id), as: asReplicas ? .replica(of: wanted) : .primary))
        var change = draft.change(awaiting: nodes.map(\.id))
        if nodes.contains(where: { $0.isPrimary && $0.line.slots.isEmpty }), !asReplicas {
            change.remarks.append("A new primary has no slots until you rebalance the cluster.")
        }
        return change
    }

    /// - Parameter wholeShards: whether the other nodes of their shards go, too.
    package func removing(_ names: [String], wholeShards: Bool) throws -> Change {
        var draft = try Draft(steady: self)
        let survey = draft.survey
        let names = try names.map { try idOfResetMember($0, survey) ?? $0 }
        let absent = try names.filter { try hasLeft($0, survey) }
        var leaving = try names.filter { !absent.contains($0) }.map(survey.member(named:))
        if wholeShards {
            // A primary that loses its last slot joins another shard, so its slots tell whether it has left its own.
            leaving += leaving.filter { !$0.line.slots.isEmpty }.flatMap { survey.replicas(of: $0.id) }
        }
        let warnings = warnings(aboutRemoving: leaving, survey)
        if var change = try draining(leaving, survey) {
            change.remarks = warnings
            return change
        }
        draft.closeOpenSlots()
        try draft.plan(.remove(leaving.map(\.id)))
        var change = draft.change()
        change.remarks = absent.map { "\($0) is no member of the cluster." } + warnings
        return change
    }

    /// - Parameters:
    ///   - seconds: how long the load is measured.
    ///   - tolerance: the fraction of the mean by which a shard may differ from it.
    package func rebalancing(by measure: SlotMeasure, seconds: Int = 5, tolerance: Double? = nil) throws -> Change {
        var draft = try Draft(steady: self)
        try draft.survey.requireOwners()
        draft.closeOpenSlots()
        let weights =
            switch measure {
            case .slots: [Double](repeating: 1, count: slotCount)
            case .memory: try SlotWeights(self, draft.survey).memory()
            case .load: try SlotWeights(self, draft.survey).load(seconds: seconds)
            }
        let before = Imbalance(draft.layout, weights, measure)
        try draft.plan(.balance(weights: weights, tolerance: tolerance ?? measure.tolerance))
        var change = draft.change()
        change.remarks = Imbalance(draft.layout, weights, measure).remarks(comparedWith: before)
        return change
    }

    package func moving(_ slots: SlotSet, to name: String) throws -> Change {
        var draft = try Draft(steady: self)
        draft.closeOpenSlots()
        try draft.plan(.move(slots, to: try draft.survey.member(named: name).id))
        return draft.change()
    }

    /// Plans a failover after which the named node is a primary.
    package func promoting(_ name: String) throws -> Change {
        var draft = Draft(self, try survey())
        let node = try draft.survey.member(named: name)
        // A failover drops the marks of open slots in some servers, and the keys that have moved would be hidden.
        if draft.survey.owners.allSatisfy(\.isUp) { draft.closeOpenSlots() }
        try draft.plan(.promote(node.id))
        var change = draft.change()
        if node.isPrimary, case let replicas = draft.survey.replicas(of: node.id), !replicas.isEmpty {
            change.remarks.append(
                "\(node.address) is a primary already. To replace it, name a replica: \(replicas.names)."
            )
        }
        return change
    }

    /// Plans the remedies that need no decision: members meet, open slots are closed, and uncovered slots get owners.
    package func repairing() throws -> Change {
        var draft = try Draft(steady: self)
        let survey = draft.survey
        let unknown = Set(survey.strangers.map(\.1.id)).sorted()
        if !unknown.isEmpty { draft.add(.meet(unknown)) }
        // A primary that does not answer may own the uncovered slots by now, or have keys of an open one.
        if survey.nodes.allSatisfy({ $0.isUp || !$0.isPrimary }) {
            draft.closeOpenSlots()
            let uncovered = survey.uncoveredSlots.subtracting(SlotSet(survey.openSlots.map(\.slot)))
            for (heir, slots) in try heirs(of: uncovered, survey) where !slots.isEmpty {
                draft.add(.assign(slots, to: heir))
            }
        }
        return draft.change()
    }

    /// Gives each slot to the primary that has most of its keys, else to the one that others take for its owner.
    private func heirs(of slots: SlotSet, _ survey: Survey) throws -> [(NodeID, SlotSet)] {
        let primaries = survey.witnesses.filter(\.isPrimary)
        let counts = try primaries.map {
            try connection(to: $0).callAll(slots.map { ["CLUSTER", "COUNTKEYSINSLOT", $0] })
        }
        let believed = primaries.map { primary in
            survey.witnesses.flatMap(\.view).filter { $0.id == primary.id }.reduce(into: SlotSet()) {
                $0.formUnion($1.slots)
            }
        }
        var shares = primaries.map { ($0.id, SlotSet()) }
        for (rank, slot) in slots.enumerated() {
            func claim(_ index: Int) -> (Int, Int, Int) {
                (
                    counts[index][rank].integer ?? 0, believed[index].contains(slot) ? 1 : 0,
                    -primaries[index].line.slots.count
                )
            }
            if let best = primaries.indices.max(by: { claim($0) < claim($1) }) { shares[best].1.insert(slot) }
        }
        return shares
    }

    private func askAll(_ addresses: [NodeAddress]) throws -> [Survey.Node] {
        if let twice = addresses.first(where: { address in addresses.count { $0 == address } > 1 }) {
            throw AdminError("\(twice) is named twice.")
        }
        let nodes = try concurrently(addresses, { try self.ask($0) }).map { try $0.get() }
        for same in Dictionary(grouping: nodes, by: \.id).values where same.count > 1 {
            throw AdminError("\(same.names) have the same node id. They are one node, or share a copy of nodes.conf.")
        }
        return nodes
    }

    private func requireEmpty(_ node: Survey.Node) throws {
        guard node.info.keyCount > 0 || !node.line.slots.isEmpty else { return }
        throw AdminError(
            "\(node.address) has keys or slots. Only an empty node can join; `apus cluster import` copies keys."
        )
    }

    /// The id of the node at this address, if a removal has reset it, and the members still list it without the address.
    private func idOfResetMember(_ name: String, _ survey: Survey) throws -> String? {
        guard try survey.node(named: name) == nil, let node = NodeAddress(name).flatMap({ try? ask($0) }) else {
            return nil
        }
        return survey[node.id] != nil && node.view.count == 1 ? node.id.description : nil
    }

    /// Whether the name is what a removal leaves: an unknown id, or a node that is alone and empty.
    private func hasLeft(_ name: String, _ survey: Survey) throws -> Bool {
        if let member = try survey.node(named: name) { return survey.nodes.count == 1 && member.line.slots.isEmpty }
        if name.count >= 6, name.allSatisfy(\.isHexDigit) { return true }
        guard let node = NodeAddress(name).flatMap({ try? ask($0) }) else { return false }
        return node.view.count == 1 && node.line.slots.isEmpty
    }
}
