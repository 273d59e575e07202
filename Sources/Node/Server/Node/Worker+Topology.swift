// Notifies clients when slots move: CLUSTER SUBSCRIBE-TOPOLOGY, an extension of Apus for RESP3.
//
//     > topology <hash> [[start, end, endpoint, port, node] ...]
//
// The ranges are those that another node serves now, or the same node at another address. If no node serves a range,
// its endpoint is null, its port is 0 and its node is empty. A notice has no ranges if something else has changed, such
// as the replicas, or if the topology changed while the client subscribed. CLUSTER SLOTS returns the details.

internal import ApusCluster
internal import ApusEngine
internal import ApusProtocol

extension Worker {
    /// - Parameter known: the hash of the topology in the command's reply.
    package func subscribeToTopology(_ client: Client, knowing known: UInt64) {
        clients.subscribeToTopology(client)
        // The topology may have changed since the reply was written, and the client may have missed that notice.
        if let map = core.conditions.current.slotMap, map.topologyHash != known {
            let id = client.id
            core.post(.perform { $0.worker.tellTopology(map, to: id) }, to: index)
        }
    }

    package func unsubscribeFromTopology(_ client: Client) { clients.unsubscribeFromTopology(client) }

    func tellTopology(_ map: SlotMap, since previous: SlotMap) {
        let subscribers = clients.topologySubscribers
        guard !subscribers.isEmpty else { return }
        let changes = map.changes(since: previous)
        var notices: [ClientView: [UInt8]] = [:]
        for client in subscribers {
            let view = client.view
            let notice = notices[view] ?? Self.notice(map, changes, for: view)
            notices[view] = notice
            deliver(notice, to: client.id)
        }
    }

    private func tellTopology(_ map: SlotMap, to id: Int64) {
        guard let client = clients[id] else { return }
        deliver(Self.notice(map, [], for: client.view), to: id)
    }

    private static func notice(
        _ map: SlotMap,
        _ changes: [(slots: Range<Int>, owner: NodeEndpoint?)],
        for view: ClientView
    ) -> [UInt8] {
        let reply = ReplyBuffer()
        reply.version = 3
        reply.push(3)
        reply.bulk("topology")
        reply.bulk(map.topologyText)
        reply.array(changes.count)
        for (slots, owner) in changes {
            reply.array(5)
            reply.integer(slots.lowerBound)
            reply.integer(slots.upperBound - 1)
            if let owner { reply.bulk(owner.host(map.preferredEndpoint, for: view)) } else { reply.null() }
            reply.integer(owner.map { Int($0.port(for: view)) } ?? 0)
            reply.bulk(owner?.id.description ?? "")
        }
        return reply.unsent.array
    }
}
