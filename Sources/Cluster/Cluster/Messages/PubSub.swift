// Publish/subscribe over the bus. A message that is published here is sent to the connected members that may have a
// subscriber. Messages from other nodes become effects, because the caller knows the subscribers.

enum PubSub {
    /// Sends a message to other nodes for their subscribers. The caller delivers it to the subscribers of this node.
    ///
    /// - Parameter sharded: true for SPUBLISH: only members of this node's shard can have subscribers of the channel.
    static func publish(
        _ publication: Publication,
        sharded: Bool,
        _ interest: InterestExchange,
        _ core: inout ClusterCore
    ) {
        // Other nodes would close the link. 4096 bytes are enough for the packet's header.
        guard publication.channel.count + publication.message.count + 4096 <= BusInbox.longestPublication else {
            let limit = "the cluster bus (\(BusInbox.longestPublication >> 20) MiB)"
            return core.log(.warning, "A published message is too large for \(limit). Other nodes do not get it")
        }
        let body: BusBody = sharded ? .publishShard(publication) : .publish(publication)
        // The packet is encoded at most once with the light (short) header, and once with a full header for all.
        var light: [UInt8]?
        var full: [UInt8]?
        for index in core.nodes.indices where index != .myself && !core.nodes[index].isInHandshake {
            guard let link = core.nodes[index].outbound, !sharded || isOfMyShard(index, core),
                interest.filter(of: index, core).matches(publication.channel)
            else { continue }
            if takesLightPublish(index, on: link, core) {
                let packet = light ?? BusMessage.light(body).encoded()
                light = packet
                core.send(packet, of: body.type, on: link)
            } else if core.nodes[index].hasIdentity {
                // The receiver may still have another cluster id. It then accepts only packets that name it.
                var header = core.header()
                header.membership?.addressee = core.nodes[index].id.prefix
                core.send(BusMessage.full(header, body).encoded(), of: body.type, on: link)
            } else {
                let packet = full ?? BusMessage.full(core.header(), body).encoded()
                full = packet
                core.send(packet, of: body.type, on: link)
            }
        }
    }

    /// Whether the node accepts messages with the light header on this link. That header is 2240 bytes shorter.
    ///
    /// A node closes the link if it does not understand light messages, or does not know yet who opened the link. So
    /// the node must have announced `understandsLightPublish`, and must have answered on this link.
    private static func takesLightPublish(_ index: NodeIndex, on link: LinkID, _ core: ClusterCore) -> Bool {
        core.nodes[index].flags.contains(.understandsLightPublish) && core.links[link].hasAnswered
    }

    /// Whether the node belongs to this node's shard. Replication relations count too, because Redis 7.0 has no shard
    /// ids.
    private static func isOfMyShard(_ index: NodeIndex, _ core: ClusterCore) -> Bool {
        let (node, myself) = (core.nodes[index], core.myself)
        if node.shard == myself.shard || node.replicaOf == .myself || myself.replicaOf == index { return true }
        return node.replicaOf != nil && node.replicaOf == myself.replicaOf
    }

    /// Delivers a message that a member has published.
    static func receive(_ publication: Publication, sharded: Bool, _ core: inout ClusterCore) {
        core.add(.deliver(publication, sharded: sharded))
    }
}
