// Lets a cluster change its `cluster-secret` node by node. The server checks the secret, and reports the result.
//
// Meanwhile, a link may have the former secret, or none. Only members may use such a link, and only until they have
// shown the present secret.

extension ClusterState {
    /// The number of members that have not shown the present secret.
    public var membersWithoutSecretCount: Int {
        nodes.indices.count { $0 != .myself && !nodes[$0].isInHandshake && !nodes[$0].knowsSecret }
    }

    /// Applies a new secret.
    ///
    /// - Parameter outdated: the links whose other end has not shown it. Those that this node has opened are opened
    ///   again, so that their nodes see the new secret.
    mutating func changeSecret(outdating outdated: [LinkID]) {
        for index in nodes.indices { nodes[index].knowsSecret = false }
        for link in links.links { links[link.id].hasFormerSecret = false }
        for id in outdated where links.contains(id) {
            if links[id].direction == .outbound { closeLink(id) } else { links[id].hasFormerSecret = true }
        }
    }

    /// Whether the link may carry packets from or to `member`, which is nil for a stranger. Closes it if not.
    mutating func checkSecret(of id: LinkID, for member: NodeIndex?) -> Bool {
        guard links[id].hasFormerSecret else { return true }
        if let member, !nodes[member].isInHandshake, !nodes[member].knowsSecret { return true }
        add(.closeLink(id))
        refuseLink(id)
        return false
    }

    /// Records that a member has sent a packet on a link with the present secret.
    mutating func noteSecret(of index: NodeIndex) {
        guard !nodes[index].knowsSecret else { return }
        nodes[index].knowsSecret = true
        for case let link? in [nodes[index].outbound, nodes[index].inbound] where links[link].hasFormerSecret {
            closeLink(link)
        }
    }

    /// Counts a link that was closed, because its other end does not have the secret.
    mutating func refuseLink(_ id: LinkID) {
        guard links.contains(id) else { return }
        statistics.refusedLinks += 1
        warn(about: id, "the other end has not shown the same cluster-secret")
        linkClosed(id)
    }
}
