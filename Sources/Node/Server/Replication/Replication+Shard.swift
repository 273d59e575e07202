// Decides when the data of this node become those of the shard to which the node belongs.

internal import ApusCluster
internal import ApusEngine
internal import ApusStorage

extension Replication {
    /// Called before the workers get a new map, when a replica has connected, and at each tick.
    ///
    /// A replica that was given another primary keeps the shard of its data until it has copied that primary.
    func adoptShard(of map: SlotMap?) {
        guard let map, !storage.isLoading, case let log = storage.changeLog, log.position.shard != map.shard else {
            return
        }
        if let primary = map.primary {
            if map.endpoint(of: primary).map({ isConnected(to: $0.id) }) == true { log.adopt(shard: map.shard) }
        } else if map.isPrimary, map.hasSlots {
            if map.servedSlots != nil { log.adopt(shard: map.shard) }
        } else if map.isPrimary, !core.occupancy.hasKeys {
            // A reset has taken the node out of its shard. A node that has lost only its nodes.conf still has the keys.
            log.adopt(shard: nil)
        }
    }
}
