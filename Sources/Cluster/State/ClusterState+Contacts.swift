// Collects contacts. A contact is proof that another primary has heard from this node. Contacts with a majority extend
// the `Lease`, which lets this node serve clients.
//
// The answer to a PING is a contact. But a PING is 2.3 kB long and its answer is longer, so nodes of Apus send each
// other a `ContactQuery` of 37 bytes in a MODULE message. Valkey ignores messages of unknown modules. So queries
// replace these PINGs only for nodes that are known to answer queries.

extension ClusterState {
    /// Sends queries or PINGs if fewer than `needed` voters have a contact from the last half node timeout.
    ///
    /// Heartbeats alone are not enough, because a node is not pinged while gossip says that it is alive. The nodes that
    /// answered last are asked first.
    mutating func requestContacts(among voters: [NodeIndex], needed: Int) {
        let contactLimit = now - configuration.nodeTimeout / 2
        // A query without an answer for an eighth of the node timeout does not count any more: another node is asked.
        let queryLimit = now - configuration.nodeTimeout / 8
        let silent = voters.filter {
            !nodes[$0].contactedAt.isAfter(contactLimit) && !nodes[$0].contactAsked.isAfter(queryLimit)
        }
        var missing = needed - voters.count + silent.count { !nodes[$0].pingSent.isAfter(queryLimit) }
        guard missing > 0 else { return }
        let never = Instant(milliseconds: .min)
        let latestFirst = silent.sorted { nodes[$0].contactedAt ?? never > nodes[$1].contactedAt ?? never }
        for voter in latestFirst where missing > 0 {
            guard let link = nodes[voter].outbound, links[link].isConnected else { continue }
            guard !queryContact(voter, on: link) else {
                missing -= 1
                continue
            }
            // A primary without slots does not need a lease yet, so it sends no PING while the limit for heartbeats is
            // reached.
            guard nodes[voter].pingSent == nil, myself.isVotingPrimary || !heartbeatLimiter.isExhausted else {
                continue
            }
            sendHeartbeat(.ping, on: link, withGossip: false)
            missing -= 1
        }
    }

    /// Sends `voter` a query if it is known to answer queries, or once per link to find that out.
    ///
    /// - Returns: whether an answer is expected. If not, the caller sends a PING.
    private mutating func queryContact(_ voter: NodeIndex, on link: LinkID) -> Bool {
        guard nodes[voter].flags.contains(.understandsLightModule), links[link].hasAnswered else { return false }
        if let asked = nodes[voter].contactAsked, now - asked >= configuration.nodeTimeout / 8 {
            nodes[voter].answersContactQueries = false
            nodes[voter].contactAsked = nil
        }
        let isKnownToAnswer = nodes[voter].answersContactQueries
        guard isKnownToAnswer || !links[link].hasTriedContactQuery else { return false }
        links[link].hasTriedContactQuery = true
        if isKnownToAnswer { nodes[voter].contactAsked = now }
        send(ContactQuery(.question, askedAt: now.milliseconds), on: link)
        return isKnownToAnswer
    }

    /// Answers a query, or records an answer as a contact at the time when the query was sent.
    mutating func receive(_ message: ModuleMessage, from sender: NodeIndex, on link: LinkID) {
        if let message = HandOverMessage(message) { return receive(message, from: sender, nil, on: link) }
        if let message = AutopilotMessage(message) { return receive(message, from: sender, on: link) }
        if let message = RollMessage(message) { return receive(message, from: sender, on: link) }
        if let message = SharedMessage(message) { return receive(message, from: sender, on: link) }
        if let status = ReplicaStatus(message) { return receive(status, from: sender, on: link) }
        guard let query = ContactQuery(message) else { return }  // This server has no modules.
        switch query.kind {
        case .question:
            let isBacked = (!nodes[sender].isReplica || configuration.usesClassicHandOvers) && backs(sender)
            send(ContactQuery(isBacked ? .answer : .refusal, askedAt: query.askedAt), on: link)
        case .refusal:
            guard link == nodes[sender].outbound else { return }
            (nodes[sender].answersContactQueries, nodes[sender].contactAsked) = (true, now)
            // A PING carries this node's claim, which the other node may lack.
            if nodes[sender].pingSent == nil { sendHeartbeat(.ping, on: link, withGossip: false) }
        case .answer:
            let asked = Instant(milliseconds: query.askedAt)
            // Ignore an answer on the wrong link, or with a time that is in the future or older than the link.
            guard link == nodes[sender].outbound, asked <= now, asked >= links[link].createdAt else { return }
            nodes[sender].answersContactQueries = true
            nodes[sender].contactAsked = nil
            noteContact(with: sender, at: asked)
        }
    }

    private mutating func send(_ query: ContactQuery, on link: LinkID) {
        send(BusMessage.light(.module(query.message)).encoded(), of: .module, on: link)
    }

    /// Records that `node` has heard from this node at `time` or later.
    mutating func noteContact(with node: NodeIndex, at time: Instant) {
        nodes[node].knowsRivalSince = nil
        guard !mayHaveLostVote(node) else { return }
        nodes[node].contactedAt = max(time, nodes[node].contactedAt ?? time)
    }
}
