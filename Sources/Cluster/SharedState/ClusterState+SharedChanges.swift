// Sends a change of CLUSTER EVERYWHERE to all members, and collects their answers.

extension ClusterState {
    public var sharedTable: SharedTable { sharing.table }

    /// Adopts the table of the file. Call this before the first `settle`.
    public mutating func restore(_ table: SharedTable) { (sharing.table, sharing.hasChanged) = (table, !table.isEmpty) }

    /// Throws unless this cluster can share entries. A member that has been silent since this node's start is no obstacle.
    public func checkSharing() throws(SharingRefusal) {
        guard configuration.isBusAuthenticated else {
            throw SharingRefusal(reason: "CLUSTER EVERYWHERE needs cluster-secret or tls-cluster.")
        }
        guard !isForgotten else { throw SharingRefusal(reason: "The cluster has forgotten this node.") }
        guard let other = nodes.indices.first(where: { nodes[$0].sharesState == false }) else { return }
        throw SharingRefusal(
            reason: "CLUSTER EVERYWHERE needs members that all understand it, and \(address(of: other)) is another "
                + "server, is an older Apus, or has no cluster-secret."
        )
    }

    /// Changes entries on all members. A nil value deletes.
    ///
    /// - Returns: the number that the effect `sharingDidEnd` will have.
    public mutating func share(_ values: [SharedKey: [UInt8]?], at now: Instant) throws(SharingRefusal) -> UInt64 {
        self.now = now
        try checkSharing()
        // The time lets a later change win also if this node has missed the earlier one.
        let (next, isExhausted) = sharing.table.greatestCounter.addingReportingOverflow(1)
        guard !isExhausted else { throw SharingRefusal(reason: "The version counter has reached its limit.") }
        let counter = max(next, UInt64(clamping: now.milliseconds))
        let entries = values.sorted { $0.key < $1.key }
            .map { SharedEntry($0.key, value: $0.value, counter: counter, node: myself.id) }
        try checkLimits(entries)

        sharing.lastRoundNumber += 1
        let number = sharing.lastRoundNumber
        let members = nodes.indices.filter { !nodes[$0].isInHandshake }.map { (nodes[$0].id, LinkID?.none) }
        let pending = Dictionary(uniqueKeysWithValues: members)
        sharing.rounds.append(
            .init(number: number, entries: entries, deadline: now + Sharing.patience, pending: pending)
        )
        accept(change: number, entries, on: nil)
        advanceRounds()
        return number
    }

    /// Records that the caller has saved and applied entries, or has failed to.
    public mutating func noteApplied(_ outcomes: [SharedOutcome], at now: Instant) {
        self.now = now
        for outcome in outcomes where sharing.table[outcome.key] != nil { sharing.outcomes[outcome.key] = outcome }
        answerChanges()
    }

    private func checkLimits(_ entries: [SharedEntry]) throws(SharingRefusal) {
        let (table, byteCount) = (sharing.table, entries.reduce(0) { $0 + $1.byteCount })
        let growth = byteCount - entries.reduce(0) { $0 + (table[$1.key]?.byteCount ?? 0) }
        let addedCount = entries.count { table[$0.key] == nil }
        if entries.contains(where: { $0.key.name.count > SharedTable.nameByteLimit }) {
            throw SharingRefusal(reason: "A shared name may have at most \(SharedTable.nameByteLimit) bytes.")
        } else if byteCount > SharedTable.changeByteLimit {
            throw SharingRefusal(reason: "A shared change may have at most \(SharedTable.changeByteLimit) bytes.")
        } else if growth > 0, table.byteCount + growth > SharedTable.byteLimit {
            throw SharingRefusal(reason: "A cluster shares at most \(SharedTable.byteLimit) bytes.")
        } else if addedCount > 0, table.count + addedCount > SharedTable.entryLimit {
            throw SharingRefusal(
                reason: "A cluster shares at most \(SharedTable.entryLimit) names, deleted ones included."
            )
        }
    }

    // MARK: Answering

    /// - Parameter link: nil for a change of this node.
    mutating func accept(change number: UInt64, _ entries: [SharedEntry], on link: LinkID?) {
        if sharing.table.merge(entries) { sharing.hasChanged = true }
        let versions = entries.map { (key: $0.key, version: $0.version) }
        sharing.debts.append(.init(number: number, entries: versions, link: link, deadline: now + Sharing.patience))
        answerChanges()
    }

    private mutating func answerChanges() {
        for debt in exchange(&sharing.debts, with: []) {
            guard let (number, failure) = sharing.answer(to: debt) else {
                sharing.debts.append(debt)
                continue
            }
            if let link = debt.link {
                if links.contains(link) { send(SharedMessage.answer(number: number, failure: failure), on: link) }
            } else {
                noteAnswer(to: number, from: myself.id, failure: failure)
            }
        }
    }

    // MARK: Waiting for answers

    mutating func noteAnswer(to number: UInt64, from member: NodeID, failure: String?) {
        guard let position = sharing.rounds.firstIndex(where: { $0.number == number }),
            sharing.rounds[position].pending.removeValue(forKey: member) != nil
        else { return }
        if let failure {
            sharing.rounds[position].report.failures[member] = failure
        } else {
            sharing.rounds[position].report.confirmed.append(member)
        }
        if !awaitsAnswers(sharing.rounds[position]) { end(sharing.rounds.remove(at: position)) }
    }

    /// Sends each open change on the links that have not carried it yet, or ends its wait.
    mutating func advanceRounds() {
        for var round in exchange(&sharing.rounds, with: []) {
            guard now < round.deadline, awaitsAnswers(round) else {
                end(round)
                continue
            }
            var packet: [UInt8]?
            for index in nodes.indices {
                let id = nodes[index].id
                guard let used = round.pending[id], let link = prepareLink(to: index), link != used else { continue }
                let bytes = packet ?? SharedMessage.change(number: round.number, round.entries).packet
                (packet, round.pending[id]) = (bytes, link)
                send(bytes, of: .module, on: link)
            }
            sharing.rounds.append(round)
        }
    }

    private func awaitsAnswers(_ round: Sharing.Round) -> Bool {
        round.pending.keys.contains { id in
            nodes.index(of: id).map { nodes[$0].flags.isDisjoint(with: [.failed, .suspected, .withoutAddress]) }
                ?? false
        }
    }

    private mutating func end(_ round: Sharing.Round) {
        var report = round.report
        report.confirmed.sort()
        report.pending = round.pending.keys.sorted()
        add(.sharingDidEnd(number: round.number, report))
    }

    /// Drops all entries at CLUSTER RESET, so that they cannot reach another cluster.
    mutating func resetSharing() {
        let former = exchange(&sharing, with: Sharing())
        for round in former.rounds { end(round) }
        (sharing.lastRoundNumber, sharing.hasChanged) = (
            former.lastRoundNumber, former.hasChanged || !former.table.isEmpty
        )
    }
}
