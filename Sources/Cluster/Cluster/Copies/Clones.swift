// Ignores a second process with the id of a member, as long as the first one answers.

enum Clones {
    /// Whether the sender of a header may speak for the member `index`. If not, the link is closed, and the sender gets
    /// no answer that could give it a lease. A member that has really moved connects again.
    static func checkRun(_ header: BusHeader, of index: NodeIndex, on id: LinkID, _ core: inout ClusterCore) -> Bool {
        guard let run = header.membership?.run, core.nodes[index].outbound != id, run != core.nodes[index].presence.run
        else { return true }
        if core.nodes[index].presence.isClone(run) {
            core.warn(
                about: id,
                "it is a copy of node \(core.nodes[index].id), which has answered at \(core.address(of: index))"
            )
        } else {
            let ip = header.ip.isEmpty ? core.links[id].peerIP : header.ip
            let isAtItsAddress = ip == core.nodes[index].ip && header.busPort == core.nodes[index].busPort
            core.nodes[index].presence.noteContender(run, at: core.now)
            if !isAtItsAddress || core.nodes[index].presence.run != nil { core.ping(index) }
            // Without a connection there is no PING, so the attempt to connect counts as one.
            if !isAtItsAddress, core.nodes[index].pingSent == nil { core.nodes[index].pingSent = core.now }
            if isAtItsAddress || hasLeftItsAddress(index, core) { return true }
        }
        core.closeLink(id)
        return false
    }

    private static func hasLeftItsAddress(_ index: NodeIndex, _ core: ClusterCore) -> Bool {
        guard core.nodes[index].flags.isDisjoint(with: [.suspected, .withoutAddress]) else { return true }
        guard let since = core.silentSince(index) else { return false }
        // A process that stands still keeps its connections.
        let isConnected = core.nodes[index].outbound.map { core.links[$0].isConnected } ?? false
        return core.now - since >= (isConnected ? core.nodeTimeout : .milliseconds(300))
    }
}
