// Tells which directives CLUSTER EVERYWHERE may set on all nodes.

extension Directive {
    private static let namesOfOneNode: Set<String> = [
        "port", "bind", "bind-source-addr", "http-hosts", "availability-zone", "import-mode", "replica-priority",
        "replica-announced", "cluster-replica-no-failover", "gateway-port", "gateway-tls-port",
    ]
    private static let prefixesOfOneNode = ["cluster-announce-", "replica-announce-", "rdma-"]

    /// The reason why nodes must not share this directive; nil if they may.
    public var obstacleToSharing: String? {
        if traits.contains(.immutable) { return "can't set immutable config" }
        if traits.contains(.protected) { return "can't set protected config" }
        if name == "requirepass" {
            return "a password must not cross the bus. CLUSTER EVERYWHERE ACL SETUSER default sends only its hash"
        }
        if traits.contains(.sensitive) { return "a secret must not cross the bus. Set it on each node" }
        if traits.contains(.reloads) || Self.namesOfOneNode.contains(name)
            || Self.prefixesOfOneNode.contains(where: name.hasPrefix)
        {
            return "the setting belongs to one node"
        }
        // A wrong value would cut the links on which its correction has to travel.
        if name.hasPrefix("tls-") || name.hasPrefix("cluster-secret") {
            return "the setting protects the bus. Set it on each node"
        }
        return nil
    }
}
