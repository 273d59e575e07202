// The place where a floor above adds a protocol to the state machine, as `Coordination` adds the autopilot.

/// A protocol that talks in MODULE messages. Like the others, it is a value and does no I/O.
package protocol ClusterService: Sendable {
    /// Called every 100 ms.
    mutating func tick(_ state: inout ClusterState)
    /// Called for each light MODULE message of a member that `Cluster` does not know. It may be for another service.
    mutating func receive(
        _ message: ModuleMessage,
        from sender: NodeIndex,
        on link: LinkID,
        _ state: inout ClusterState
    )
    /// Called at CLUSTER RESET, unless this service itself resets the node.
    mutating func reset(_ state: inout ClusterState)
}
