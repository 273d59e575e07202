// CLUSTER EVERYWHERE on one node (docs/internals/shared-state.md). It sends a change to all members, and collects their
// answers. To repair what a member has missed, nodes tell their digests, and request what they lack.

internal import ApusCluster

struct Sharing: ClusterService {
    /// A change of this node that waits for the answers of the members.
    private struct Round: Sendable {
        let number: UInt64
        let entries: [SharedEntry]
        let deadline: Instant
        /// The members that have not answered, with the link on which the change was sent last.
        var pending: [NodeID: LinkID?]
        var report = SharingReport()
    }

    /// A change that this node answers when it has applied the entries.
    private struct Debt: Sendable {
        let number: UInt64
        let entries: [(key: SharedKey, version: SharedVersion)]
        /// Nil for a change of this node.
        let link: LinkID?
        let deadline: Instant
    }

    /// The time for which a node waits for answers, and for requested entries.
    private static let patience = Duration.seconds(5)
    /// The answer to a request ends with the entry that exceeds this size.
    private static let batchByteCount = 256 << 10

    private(set) var table = SharedTable()
    /// The last outcome of each entry on this node.
    private var outcomes: [SharedKey: SharedOutcome] = [:]

    private var rounds: [Round] = []
    private var lastRoundNumber: UInt64 = 0
    private var debts: [Debt] = []

    /// The members that have told a digest other than this node's, in the order in which they will be asked.
    private var sources: [(node: NodeID, digest: UInt64)] = []
    /// The open request. There is only one, so that a new node does not get the table from every member.
    private var request: (link: LinkID, deadline: Instant)?

    /// Returns the answer to a change; nil while one of its entries waits to be applied.
    private func answer(to debt: Debt) -> (number: UInt64, failure: String?)? {
        var failure: String?
        for (key, version) in debt.entries {
            if let outcome = outcomes[key], outcome.version == version {
                failure = failure ?? outcome.failure
            } else if table[key]?.version != version {
                failure = failure ?? "A newer change has replaced this one."
            } else {
                return nil
            }
        }
        return (debt.number, failure)
    }

    // MARK: Changes

    /// Adopts the table of the file.
    mutating func restore(_ saved: SharedTable, _ core: inout ClusterCore) { merge(saved.entries, &core) }

    /// Changes entries here, and waits for no member. Those that share entries learn of the change by its digest.
    mutating func record(_ values: [SharedKey: [UInt8]?], _ core: inout ClusterCore) {
        let counter = max(min(table.greatestCounter, .max - 1) + 1, UInt64(clamping: core.now.milliseconds))
        let entries = values.sorted { $0.key < $1.key }
            .map { SharedEntry($0.key, value: $0.value, counter: counter, node: core.myself.id) }
        merge(entries, &core)
        core.schedule(.pongBroadcast)
    }

    private mutating func merge(_ entries: [SharedEntry], _ core: inout ClusterCore) {
        guard table.merge(entries) else { return }
        core.standing.sharedDigest = table.digest
        core.schedule(.sharedTable)
    }

    /// Throws unless this cluster can share entries. A member that has been silent since this node's start is no obstacle.
    static func checkSharing(_ state: ClusterState) throws(SharingRefusal) {
        guard state.configuration.isBusAuthenticated else {
            throw SharingRefusal(reason: "CLUSTER EVERYWHERE needs cluster-secret or tls-cluster.")
        }
        guard !state.isForgotten else { throw SharingRefusal(reason: "The cluster has forgotten this node.") }
        guard let other = state.nodes.indices.first(where: { state.nodes[$0].reported.sharesState == false }) else {
            return
        }
        throw SharingRefusal(
            reason:
                "CLUSTER EVERYWHERE needs members that all understand it, and \(state.core.address(of: other)) "
                + "is another server, is an older Apus, or has no cluster-secret."
        )
    }

    /// Changes entries on all members. A nil value deletes.
    ///
    /// - Returns: the number that the effect `sharingDidEnd` will have.
    mutating func share(_ values: [SharedKey: [UInt8]?], _ state: inout ClusterState) throws(SharingRefusal) -> UInt64 {
        try Self.checkSharing(state)
        // The time lets a later change win also if this node has missed the earlier one.
        let (next, isExhausted) = table.greatestCounter.addingReportingOverflow(1)
        guard !isExhausted else { throw SharingRefusal(reason: "The version counter has reached its limit.") }
        let counter = max(next, UInt64(clamping: state.core.now.milliseconds))
        let entries = values.sorted { $0.key < $1.key }
            .map { SharedEntry($0.key, value: $0.value, counter: counter, node: state.myself.id) }
        try checkLimits(entries)

        lastRoundNumber += 1
        let number = lastRoundNumber
        let members = state.nodes.indices.filter { !state.nodes[$0].isInHandshake }.map {
            (state.nodes[$0].id, LinkID?.none)
        }
        let pending = Dictionary(uniqueKeysWithValues: members)
        rounds.append(
            .init(number: number, entries: entries, deadline: state.core.now + Sharing.patience, pending: pending)
        )
        accept(change: number, entries, on: nil, &state.core)
        advanceRounds(&state.core)
        return number
    }

    /// Records that the caller has saved and applied entries, or has failed to.
    mutating func noteApplied(_ outcomes: [SharedOutcome], _ core: inout ClusterCore) {
        for outcome in outcomes where table[outcome.key] != nil { self.outcomes[outcome.key] = outcome }
        answerChanges(&core)
    }

    private func checkLimits(_ entries: [SharedEntry]) throws(SharingRefusal) {
        let byteCount = entries.reduce(0) { $0 + $1.byteCount }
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

    /// - Parameter link: nil for a change of this node.
    private mutating func accept(
        change number: UInt64,
        _ entries: [SharedEntry],
        on link: LinkID?,
        _ core: inout ClusterCore
    ) {
        merge(entries, &core)
        let versions = entries.map { (key: $0.key, version: $0.version) }
        debts.append(.init(number: number, entries: versions, link: link, deadline: core.now + Sharing.patience))
        answerChanges(&core)
    }

    private mutating func answerChanges(_ core: inout ClusterCore) {
        for debt in exchange(&debts, with: []) {
            guard let (number, failure) = answer(to: debt) else {
                debts.append(debt)
                continue
            }
            if let link = debt.link {
                if core.links.contains(link) {
                    send(SharedMessage.answer(number: number, failure: failure), on: link, &core)
                }
            } else {
                noteAnswer(to: number, from: core.myself.id, failure: failure, &core)
            }
        }
    }

    private mutating func noteAnswer(
        to number: UInt64,
        from member: NodeID,
        failure: String?,
        _ core: inout ClusterCore
    ) {
        guard let position = rounds.firstIndex(where: { $0.number == number }),
            rounds[position].pending.removeValue(forKey: member) != nil
        else { return }
        if let failure {
            rounds[position].report.failures[member] = failure
        } else {
            rounds[position].report.confirmed.append(member)
        }
        if !awaitsAnswers(rounds[position], core) { end(rounds.remove(at: position), &core) }
    }

    /// Sends each open change on the links that have not carried it yet, or ends its wait.
    private mutating func advanceRounds(_ core: inout ClusterCore) {
        for var round in exchange(&rounds, with: []) {
            guard core.now < round.deadline, awaitsAnswers(round, core) else {
                end(round, &core)
                continue
            }
            var packet: [UInt8]?
            for index in core.nodes.indices {
                let id = core.nodes[index].id
                guard let used = round.pending[id], let link = prepareLink(to: index, &core), link != used else {
                    continue
                }
                let bytes = packet ?? SharedMessage.change(number: round.number, round.entries).packet
                (packet, round.pending[id]) = (bytes, link)
                core.send(bytes, of: .module, on: link)
            }
            rounds.append(round)
        }
    }

    private func awaitsAnswers(_ round: Round, _ core: ClusterCore) -> Bool {
        round.pending.keys.contains { id in
            guard let index = core.nodes.index(of: id) else { return false }
            return core.nodes[index].flags.isDisjoint(with: [.failed, .suspected, .withoutAddress])
        }
    }

    private func end(_ round: Round, _ core: inout ClusterCore) {
        var report = round.report
        report.confirmed.sort()
        report.pending = round.pending.keys.sorted()
        core.add(.sharingDidEnd(number: round.number, report))
    }

    /// Drops all entries at CLUSTER RESET, so that they cannot reach another cluster.
    mutating func reset(_ state: inout ClusterState) {
        let former = exchange(&self, with: Sharing())
        for round in former.rounds { end(round, &state.core) }
        lastRoundNumber = former.lastRoundNumber
        state.core.standing.sharedDigest = nil
        if !former.table.isEmpty { state.core.schedule(.sharedTable) }
    }

    // MARK: Repair

    mutating func tick(_ state: inout ClusterState) {
        advanceRounds(&state.core)
        debts.removeAll { $0.deadline <= state.core.now }
        requestEntries(&state.core)
        tellDigest(&state.core)
    }

    /// Tells the digest once on each new link, and each second to a random member. A node without entries sends nothing.
    private func tellDigest(_ core: inout ClusterCore) {
        guard !table.isEmpty, core.takesPart else { return }
        let chosen = core.tickCount % 10 == 0 ? core.nodes.indices.dropFirst().randomElement(using: &core.random) : nil
        for index in core.nodes.indices {
            guard let link = prepareLink(to: index, &core), index == chosen || !core.links[link].hasToldDigest else {
                continue
            }
            core.links[link].hasToldDigest = true
            send(SharedMessage.digest(table.digest), on: link, &core)
        }
    }

    mutating func receive(
        _ message: ModuleMessage,
        from sender: NodeIndex,
        on link: LinkID,
        _ state: inout ClusterState
    ) {
        guard let message = SharedMessage(message), isTrusted(link, state.core), sender != .myself else { return }
        let id = state.nodes[sender].id
        switch message {
        case .change(let number, let entries): accept(change: number, entries, on: link, &state.core)
        case .answer(let number, let failure):
            // The numbers begin again after a restart, and so do this node's own links.
            if link == state.nodes[sender].outbound { noteAnswer(to: number, from: id, failure: failure, &state.core) }
        case .digest(let digest):
            sources.removeAll { $0.node == id }
            if digest != table.digest {
                sources.append((id, digest))
            } else {
                state.noteSharedStateIsCurrent()
            }
            requestEntries(&state.core)
        case .request(let versions): sendEntries(newerThan: versions, on: link, &state.core)
        case .entries(let entries, let hasMore):
            merge(entries, &state.core)
            guard request?.link == link else { return }
            request = nil
            guard !hasMore else { return requestEntries(on: link, &state.core) }
            state.noteSharedStateIsCurrent()
            requestEntries(&state.core)
        }
    }

    /// Asks the next member whose digest still differs, unless a request is open.
    private mutating func requestEntries(_ core: inout ClusterCore) {
        if let request, core.now < request.deadline, core.links.contains(request.link) { return }
        request = nil
        while request == nil, !sources.isEmpty {
            let source = sources.removeFirst()
            guard source.digest != table.digest, let index = core.nodes.index(of: source.node),
                let link = core.nodes[index].inbound, isTrusted(link, core)
            else { continue }
            requestEntries(on: link, &core)
        }
    }

    private mutating func requestEntries(on link: LinkID, _ core: inout ClusterCore) {
        request = (link, core.now + Sharing.patience)
        send(SharedMessage.request(table.versions), on: link, &core)
    }

    private func sendEntries(newerThan versions: [SharedKey: SharedVersion], on link: LinkID, _ core: inout ClusterCore)
    {
        let newer = table.entries.filter { entry in versions[entry.key].map { $0 < entry.version } ?? true }
        var byteCount = 0
        let batch = newer.prefix { entry in
            defer { byteCount += entry.byteCount }
            return byteCount < Sharing.batchByteCount
        }
        send(SharedMessage.entries(Array(batch), hasMore: batch.count < newer.count), on: link, &core)
    }

    /// Whether the other end is a member that has shown the present secret or a certificate.
    private func isTrusted(_ link: LinkID, _ core: ClusterCore) -> Bool {
        core.configuration.isBusAuthenticated && !core.links[link].hasFormerSecret && core.links[link].isFromMember
    }

    /// Returns the link on which a member accepts messages about shared entries; nil if there is none yet.
    private func prepareLink(to index: NodeIndex, _ core: inout ClusterCore) -> LinkID? {
        guard core.nodes[index].reported.sharesState == true, let link = core.answeredLink(to: index) else {
            return nil
        }
        return isTrusted(link, core) ? link : nil
    }

    private func send(_ message: SharedMessage, on link: LinkID, _ core: inout ClusterCore) {
        if isTrusted(link, core) { core.send(message.packet, of: .module, on: link) }
    }
}

extension SharedMessage {
    var packet: [UInt8] { BusMessage.light(.module(message)).encoded() }
}

/// The reason why a change is not shared.
public struct SharingRefusal: Error, Equatable {
    public let reason: String
}
