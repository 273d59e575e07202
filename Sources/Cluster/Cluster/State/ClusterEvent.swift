// The events that the state machine handles, and the effects that it returns.

/// Something that happened, as the caller tells the state machine.
public enum ClusterEvent: Sendable {
    /// 100 ms have passed.
    case tick
    /// A link of `openLink` is connected. `localIP` is the address of this node on it.
    case linkConnected(LinkID, localIP: String)
    /// A link of `openLink` could not be connected, the peer has closed a link, or the connection broke.
    case linkClosed(LinkID)
    /// More bytes wait to be sent on a link than `cluster-link-sendbuf-limit` allows.
    case linkOverflowed(LinkID)
    /// The caller has closed a link, because its other end has not shown the `cluster-secret`.
    ///
    /// - Parameter hasHungUp: whether the other end has closed the link before its proof.
    case linkRefused(LinkID, hasHungUp: Bool = false)
    /// The other end has shown only a former secret, or none. This comes before `linkConnected` and `received`.
    case linkHasFormerSecret(LinkID)
    /// This node has another secret now, which the other ends of these links have not shown.
    case secretChanged(outdatedLinks: [LinkID])
    case received([UInt8], on: LinkID)
    /// Whether this node has any key.
    case holdsKeys(Bool)
    case placement(PlacementReport)
    case configured(ClusterConfiguration)
    /// Whether the threads that serve clients respond. While they do not, this node sends no packets, so that a replica
    /// can replace it.
    case workersRespond(Bool)
    /// The measurements for the next tick.
    case vitalSigns(VitalSigns)
    /// Whether nodes.conf can be saved. While it cannot, this node gives no vote and asks for none.
    case canSave(Bool)
    /// The result of `resolve`: the literal addresses of a seed's name, none if the name is unknown.
    case resolved(SeedNode, [String])
    /// The offset up to which this node has written or received the replication stream.
    case replicationOffset(UInt64)
    /// The offset of the end of the last change. The stream also has PINGs, which no file keeps.
    case changeOffset(UInt64)
    /// When this replica last had all data of its primary. Nil means that the replica is about to discard its data for
    /// a full synchronization, and cannot be elected meanwhile.
    case upToDate(Instant?)
    /// The beginning of the replication ID to which the offset belongs.
    case history(UInt64)
    /// The loading of files or of a snapshot has ended. The data end at this offset of this history; both are 0 if that
    /// is unknown.
    case loaded(history: UInt64, offset: UInt64)
    /// The result of `pauseWrites`: nothing is written beyond this offset.
    case writesPaused(at: UInt64)
}

public enum LogLevel: Sendable {
    case debug, verbose, notice, warning
}

/// Something that the caller must do, in the order in which `settle` returns it.
public enum ClusterEffect: Equatable, Sendable {
    /// Store `nodesConfiguration` before any later effect, so that it survives a crash of the process. With `durably`,
    /// it must also survive a power failure. `Commitments` tells which effects need not wait for a disk that hangs.
    case saveNodesConfiguration(durably: Bool)
    /// Sync nodes.conf after a save that was not durable. This runs on another thread, and no later effect waits for
    /// it.
    case syncNodesConfiguration
    /// Give the new `slotMap` to the threads that serve clients.
    case publishSlotMap
    /// Connect to an address or a host name.
    case openLink(LinkID, ip: String, port: UInt16)
    case closeLink(LinkID)
    /// Look up the addresses of the seed's name on another thread.
    case resolve(SeedNode)
    case send([UInt8], on: LinkID)
    /// Another node owns these slots now: delete the keys in them.
    case dropKeys(of: SlotSet)
    /// Delete all keys: the node begins again without data.
    case dropAllKeys
    /// Give a message that another node published to the subscribers of this node.
    case deliver(Publication, sharded: Bool)
    /// Replicate from this primary from now on, instead of any other.
    case becomeReplica(of: ReplicationSource)
    /// Stop replicating: this node is a primary now, and its copy of the data is the valid one.
    case startPromotion
    /// Pause all clients that write, then report `writesPaused`. The pause ends at `until` if nothing else ends it.
    case pauseWrites(until: Instant)
    case resumeWrites
    /// Disconnect the replicas, and count none of their confirmations so far. They may have copied a rival since, or
    /// this node has left their shard.
    case forgetConfirmations
    /// The slots of an `offer` were taken, or stay in this shard.
    case offerDidEnd(name: NodeID, isTaken: Bool)
    /// This shard owns the slots of an offer that this node has accepted, or their keys must be deleted.
    case importDidEnd(SlotTransfer, isTaken: Bool)
    /// Refuse clients from `until` on, unless a later `renewLease` changes the time. `until` is on the clock that is
    /// passed to `handle`. Nil means no limit.
    case renewLease(until: Instant?)
    /// Begin an atomic migration, as CLUSTER MIGRATESLOTS does.
    case export(SlotExportRequest)
    /// Measure the memory and the CPU time of each slot for some seconds, and call `noteCosts`.
    case measureSlots
    /// Measure only the memory of each slot, and call `noteCosts`.
    case sizeSlots
    /// Confirm no greater offset than this to the primary; nil ends the limit.
    case limitConfirmations(to: UInt64?)
    /// Save `sharedTable`, put its new entries into force, and call `noteApplied`.
    case adoptSharedTable
    /// The members have answered a change of `share`, or the time for that is over.
    case sharingDidEnd(number: UInt64, SharingReport)
    case log(LogLevel, String)
    /// Add the incident to the node's `Timeline`.
    case record(Incident)
}
