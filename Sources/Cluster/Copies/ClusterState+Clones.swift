// Ignores a second process with the id of a member, as long as the first one answers.

extension ClusterState {
    /// Whether the sender of a header may speak for the member `index`. If not, the link is closed, and the sender gets
    /// no answer that could give it a lease. A member that has really moved connects again.
    mutating func checkRun(_ header: BusHeader, of index: NodeIndex, on id: LinkID) -> Bool {
        guard let run = header.membership?.run, nodes[index].outbound != id, run != nodes[index].presence.run else {
            return true
        }
        if nodes[index].presence.isClone(run) {
            warn(about: id, "it is a copy of node \(nodes[index].id), which has answered at \(address(of: index))")
        } else {
            let ip = header.ip.isEmpty ? links[id].peerIP : header.ip
            let isAtItsAddress = ip == nodes[index].ip && header.busPort == nodes[index].busPort
            nodes[index].presence.noteContender(run, at: now)
            if !isAtItsAddress || nodes[index].presence.run != nil { ping(index) }
            // Without a connection there is no PING, so the attempt to connect counts as one.
            if !isAtItsAddress, nodes[index].pingSent == nil { nodes[index].pingSent = now }
            if isAtItsAddress || hasLeftItsAddress(index) { return true }
        }
        closeLink(id)
        return false
    }

    private func hasLeftItsAddress(_ index: NodeIndex) -> Bool {
        guard nodes[index].flags.isDisjoint(with: [.suspected, .withoutAddress]) else { return true }
        guard let since = silentSince(index) else { return false }
        // A process that stands still keeps its connections.
        let isConnected = nodes[index].outbound.map { links[$0].isConnected } ?? false
        return now - since >= (isConnected ? configuration.nodeTimeout : .milliseconds(300))
    }
}
