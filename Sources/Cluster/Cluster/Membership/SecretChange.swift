// Lets a cluster change its `cluster-secret` node by node. The server checks the secret, and reports the result.
//
// Meanwhile, a link may have the former secret, or none. Only members may use such a link, and only until they have
// shown the present secret.

struct SecretChange: Sendable {
    /// Whether a member has shown the present secret.
    private var knowsSecret = PerMember(initially: false)
    /// The members that have answered with another secret since their last packet with the present one, and when.
    private var dissenters: [NodeIndex: Instant] = [:]

    /// A member that refuses the secret fails, too, but shows its own at each new attempt. A dead one does not.
    func membersWithOtherSecretCount(_ core: ClusterCore) -> Int {
        dissenters.count { !core.nodes[$0.key].isFailed || $0.value > core.now - .seconds(10) }
    }

    mutating func remove(_ member: NodeIndex) {
        knowsSecret.remove(member)
        dissenters[member] = nil
    }

    /// Records that the other end of a link has shown a former or a wrong secret.
    mutating func noteOtherSecret(on id: LinkID, _ core: ClusterCore) {
        let member = core.links.contains(id) ? core.links[id].node : nil
        if let member, !core.nodes[member].isInHandshake { dissenters[member] = core.now }
    }

    /// Applies a new secret.
    ///
    /// - Parameter outdated: the links whose other end has not shown it. Those that this node has opened are opened
    ///   again, so that their nodes see the new secret.
    mutating func begin(outdating outdated: [LinkID], _ core: inout ClusterCore) {
        knowsSecret.removeAll()
        dissenters = [:]
        for link in core.links.links { core.links[link.id].hasFormerSecret = false }
        for id in outdated where core.links.contains(id) {
            if core.links[id].direction == .outbound {
                core.closeLink(id)
            } else {
                core.links[id].hasFormerSecret = true
            }
        }
    }

    /// The number of members that have not shown the present secret.
    func membersWithoutSecretCount(_ core: ClusterCore) -> Int {
        core.nodes.indices.count { $0 != .myself && !core.nodes[$0].isInHandshake && !knowsSecret[$0] }
    }

    /// Whether the link may carry packets from or to `member`, which is nil for a stranger. Closes it if not.
    func checkSecret(of id: LinkID, for member: NodeIndex?, _ core: inout ClusterCore) -> Bool {
        guard core.links[id].hasFormerSecret else { return true }
        if let member, !core.nodes[member].isInHandshake, !knowsSecret[member] { return true }
        core.add(.closeLink(id))
        refuseLink(id, &core)
        return false
    }

    /// Records that a member has sent a packet on a link with the present secret.
    mutating func noteSecret(of index: NodeIndex, _ core: inout ClusterCore) {
        if !dissenters.isEmpty { dissenters[index] = nil }
        guard !knowsSecret[index] else { return }
        knowsSecret[index] = true
        for case let link? in [core.nodes[index].outbound, core.nodes[index].inbound]
        where core.links[link].hasFormerSecret {
            core.closeLink(link)
        }
    }

    /// Counts a link that was closed, because its other end does not have the secret.
    func refuseLink(_ id: LinkID, hasHungUp: Bool = false, _ core: inout ClusterCore) {
        guard core.links.contains(id) else { return }
        core.outbox.statistics.refusedLinks += 1
        if hasHungUp, core.links[id].direction == .outbound {
            core.warn(about: id, "the other end has hung up after this node's greeting. Its log names the cause")
        } else {
            let doubt =
                hasHungUp ? ", and has hung up. It has another secret, or this node has answered too slowly" : ""
            core.warn(about: id, "the other end has not shown the same cluster-secret" + doubt)
        }
        core.linkClosed(id)
    }
}
