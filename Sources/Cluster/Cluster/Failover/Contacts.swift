// Collects contacts. A contact is proof that another primary has heard from this node. Contacts with a majority extend
// the `Lease`, which lets this node serve clients.
//
// The answer to a PING is a contact. But a PING is 2.3 kB long and its answer is longer, so nodes of Apus send each
// other a `ContactQuery` of 37 bytes in a MODULE message. Valkey ignores messages of unknown modules. So queries
// replace these PINGs only for nodes that are known to answer queries.

struct Contacts: Sendable {
    /// Whether a member is known to answer a `ContactQuery`.
    var answersQueries = PerMember(initially: false)
    /// When an unanswered query was sent.
    private var askedAt = PerMember<Instant?>(initially: nil)

    mutating func remove(_ member: NodeIndex) {
        answersQueries.remove(member)
        askedAt.remove(member)
    }

    /// Sends queries or PINGs if fewer than `needed` voters have a contact that is younger than `age`. By default,
    /// that is half the node timeout.
    ///
    /// Heartbeats alone are not enough, because a node is not pinged while gossip says that it is alive. The nodes that
    /// answered last are asked first.
    mutating func request(
        among voters: [NodeIndex],
        needed: Int,
        within age: Duration? = nil,
        _ core: inout ClusterCore
    ) {
        let contactLimit = core.now - (age ?? core.leaseTimeout / 2)
        // A query without an answer for an eighth of the node timeout does not count any more: another node is asked.
        let queryLimit = core.now - core.leaseTimeout / 8
        let silent = voters.filter {
            !core.nodes[$0].leaseTimes.contactedAt.isAfter(contactLimit) && !askedAt[$0].isAfter(queryLimit)
        }
        var missing = needed - voters.count + silent.count { !core.nodes[$0].pingSent.isAfter(queryLimit) }
        guard missing > 0 else { return }
        let never = Instant(milliseconds: .min)
        let latestFirst = silent.sorted {
            core.nodes[$0].leaseTimes.contactedAt ?? never > core.nodes[$1].leaseTimes.contactedAt ?? never
        }
        for voter in latestFirst where missing > 0 {
            guard let link = core.nodes[voter].outbound, core.links[link].isConnected else { continue }
            guard !queryContact(voter, on: link, &core) else {
                missing -= 1
                continue
            }
            // A primary without slots does not need a lease yet, so it sends no PING while the limit for heartbeats is
            // reached.
            guard core.nodes[voter].pingSent == nil,
                core.myself.isVotingPrimary || !core.outbox.heartbeatLimiter.isExhausted
            else { continue }
            core.sendShortPing(on: link)
            missing -= 1
        }
    }

    /// Sends `voter` a query if it is known to answer queries, or once per link to find that out.
    ///
    /// - Returns: whether an answer is expected. If not, the caller sends a PING.
    private mutating func queryContact(_ voter: NodeIndex, on link: LinkID, _ core: inout ClusterCore) -> Bool {
        guard core.nodes[voter].flags.contains(.understandsLightModule), core.links[link].hasAnswered,
            core.hasConfirmedTimeout(voter)
        else { return false }
        if let asked = askedAt[voter], core.now - asked >= core.leaseTimeout / 8 {
            answersQueries[voter] = false
            askedAt[voter] = nil
        }
        let isKnownToAnswer = answersQueries[voter]
        guard isKnownToAnswer || !core.links[link].hasTriedContactQuery else { return false }
        core.links[link].hasTriedContactQuery = true
        if isKnownToAnswer { askedAt[voter] = core.now }
        send(ContactQuery(.question, askedAt: core.now.milliseconds), on: link, &core)
        return isKnownToAnswer
    }

    /// Answers a query, or records an answer as a contact at the time when the query was sent.
    mutating func receive(_ query: ContactQuery, from sender: NodeIndex, on link: LinkID, _ core: inout ClusterCore) {
        switch query.kind {
        case .question:
            let isBacked = !core.nodes[sender].isReplica && Self.backs(sender, &core)
            send(ContactQuery(isBacked ? .answer : .refusal, askedAt: query.askedAt), on: link, &core)
        case .refusal:
            guard link == core.nodes[sender].outbound else { return }
            answersQueries[sender] = true
            askedAt[sender] = core.now
            // A PING carries this node's claim, which the other node may lack.
            if core.nodes[sender].pingSent == nil { core.sendShortPing(on: link) }
        case .answer:
            let asked = Instant(milliseconds: query.askedAt)
            // Ignore an answer on the wrong link, or with a time that is in the future or older than the link.
            guard link == core.nodes[sender].outbound, asked <= core.now, asked >= core.links[link].createdAt else {
                return
            }
            answersQueries[sender] = true
            askedAt[sender] = nil
            core.noteContact(with: sender, at: asked)
        }
    }

    private func send(_ query: ContactQuery, on link: LinkID, _ core: inout ClusterCore) {
        core.sendLight(query.message, on: link)
    }

    // MARK: Giving contacts

    /// Whether this node lets a primary count its answer as a contact. If so, it votes for no successor of the primary
    /// for a node timeout: the longer of its own and that of the primary.
    private static func backs(_ index: NodeIndex, _ core: inout ClusterCore) -> Bool {
        guard !core.hasRival(index), core.successor(of: index) == nil, !core.mayHaveLostVote(.myself),
            core.sharesRoll(with: index)
        else { return false }
        // A replica that votes for itself is a rival of its primary.
        guard index != core.myself.replicaOf || !core.isVoter || !core.mayWinElection else { return false }
        core.nodes[index].leaseTimes.backedAt = core.now
        return true
    }

    /// The flags of the PONG that answers a PING with this header.
    static func flags(for header: BusHeader, from member: NodeIndex?, _ core: inout ClusterCore) -> HandOverFlags {
        guard let member else { return [] }
        guard header.replicaOf == nil else { return .withholdsLease }
        return backs(member, &core) ? [] : core.hasRival(member) ? [.withholdsLease, .knowsRival] : .withholdsLease
    }
}
