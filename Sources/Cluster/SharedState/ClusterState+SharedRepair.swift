// Brings shared entries to the members that have missed them: nodes tell their digests, and request what they lack.

extension ClusterState {
    /// Tells the digest once on each new link, and each second to a random member. A node without entries sends nothing.
    mutating func tickSharing() {
        advanceRounds()
        sharing.debts.removeAll { [now] in $0.deadline <= now }
        requestEntries()
        guard !sharing.table.isEmpty, takesPart else { return }
        let chosen = tickCount % 10 == 0 ? nodes.indices.dropFirst().randomElement(using: &random) : nil
        for index in nodes.indices {
            guard let link = prepareLink(to: index), index == chosen || !links[link].hasToldDigest else { continue }
            links[link].hasToldDigest = true
            send(SharedMessage.digest(sharing.table.digest), on: link)
        }
    }

    mutating func receive(_ message: SharedMessage, from sender: NodeIndex, on link: LinkID) {
        guard isTrusted(link), sender != .myself else { return }
        let id = nodes[sender].id
        switch message {
        case .change(let number, let entries): accept(change: number, entries, on: link)
        case .answer(let number, let failure):
            // The numbers begin again after a restart, and so do this node's own links.
            if link == nodes[sender].outbound { noteAnswer(to: number, from: id, failure: failure) }
        case .digest(let digest):
            sharing.sources.removeAll { $0.node == id }
            if digest != sharing.table.digest {
                sharing.sources.append((id, digest))
            } else {
                noteSharedStateIsCurrent()
            }
            requestEntries()
        case .request(let versions): sendEntries(newerThan: versions, on: link)
        case .entries(let entries, let hasMore):
            if sharing.table.merge(entries) { sharing.hasChanged = true }
            guard sharing.request?.link == link else { return }
            sharing.request = nil
            guard !hasMore else { return requestEntries(on: link) }
            noteSharedStateIsCurrent()
            requestEntries()
        }
    }

    /// Asks the next member whose digest still differs, unless a request is open.
    private mutating func requestEntries() {
        if let request = sharing.request, now < request.deadline, links.contains(request.link) { return }
        sharing.request = nil
        while sharing.request == nil, !sharing.sources.isEmpty {
            let source = sharing.sources.removeFirst()
            guard source.digest != sharing.table.digest, let index = nodes.index(of: source.node),
                let link = nodes[index].inbound, isTrusted(link)
            else { continue }
            requestEntries(on: link)
        }
    }

    private mutating func requestEntries(on link: LinkID) {
        sharing.request = (link, now + Sharing.patience)
        send(SharedMessage.request(sharing.table.versions), on: link)
    }

    private mutating func sendEntries(newerThan versions: [SharedKey: SharedVersion], on link: LinkID) {
        let newer = sharing.table.entries.filter { entry in versions[entry.key].map { $0 < entry.version } ?? true }
        var byteCount = 0
        let batch = newer.prefix { entry in
            defer { byteCount += entry.byteCount }
            return byteCount < Sharing.batchByteCount
        }
        send(SharedMessage.entries(Array(batch), hasMore: batch.count < newer.count), on: link)
    }

    // MARK: Links

    /// Whether the other end is a member that has shown the present secret or a certificate.
    private func isTrusted(_ link: LinkID) -> Bool {
        configuration.isBusAuthenticated && !links[link].hasFormerSecret && links[link].isFromMember
    }

    /// Returns the link on which a member accepts messages about shared entries; nil if there is none yet.
    mutating func prepareLink(to index: NodeIndex) -> LinkID? {
        guard nodes[index].sharesState == true, let link = answeredLink(to: index) else { return nil }
        return isTrusted(link) ? link : nil
    }

    mutating func send(_ message: SharedMessage, on link: LinkID) {
        if isTrusted(link) { send(message.packet, of: .module, on: link) }
    }
}

extension SharedMessage {
    var packet: [UInt8] { BusMessage.light(.module(message)).encoded() }
}
