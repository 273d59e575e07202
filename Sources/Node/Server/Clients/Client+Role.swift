// The role of the other end of a connection: an application, or another node.

internal import ApusConfiguration
package import ApusEngine
package import ApusGateway

extension Client {
    package enum Role {
        case ordinary
        /// The client has sent replica options with REPLCONF, or SYNC or PSYNC.
        case replica(Replica)
        /// The changes of this node's primary arrive here.
        case primary(FollowedPrimary)
        /// The client moves slots to this node.
        case importSource(SlotImport)
        /// The client will ask for slots. When its reply is sent, another thread takes over the connection.
        case exportTarget
        /// An application on `gateway-port`.
        case gateway(Forwarder)
        /// It stands for such an application on the owner of its keys, and has no socket.
        case remote(RemoteSession)
    }

    package var replica: Replica? { if case .replica(let replica) = role { replica } else { nil } }
    package var slotImport: SlotImport? { if case .importSource(let slotImport) = role { slotImport } else { nil } }
    var forwarder: Forwarder? { if case .gateway(let forwarder) = role { forwarder } else { nil } }
    /// The id of the connection that has sent the running command, also if that has come through a gateway.
    package var callerID: Int64 { remote?.clientID ?? id }
    /// Whether the running command must answer with this node's share of the view of the cluster.
    package var wantsShare: Bool { remote?.wantsShare == true }

    /// Whether CLIENT LIST and KILL of `caller` concern this client. On the gateway, remote sessions would look like
    /// further connections, and the view of the cluster has no replication.
    package static func visibility(to caller: Session) -> @Sendable (Client) -> Bool {
        let (isRouted, isShare) = (caller.isRouted, (caller as? Client)?.wantsShare == true)
        return { !isRouted || $0.remote == nil && !(isShare && ($0.isReplica || $0.sendsChanges)) }
    }

    /// The remote session without a user gets the messages for all subscribers of an entry node, so it may lag as far as a
    /// replica.
    var outputClass: ClientClass { !isSubscriber ? .normal : isRemote && user == nil ? .replica : .pubsub }
    package var remote: RemoteSession? { if case .remote(let remote) = role { remote } else { nil } }

    package var isReplica: Bool { if case .replica = role { true } else { false } }
    package var isPrimary: Bool { if case .primary = role { true } else { false } }
    /// Whether the client has sent SYNC or PSYNC. Replies would be mixed with the snapshot or the changes.
    package var isSynchronized: Bool { replica.map { $0.phase != .introducing } ?? false }

    /// Whether the client is another node that sends changes instead of requests.
    package var sendsChanges: Bool {
        @inline(__always) get {
            switch role {
            case .primary, .importSource: true
            case .ordinary, .replica, .exportTarget, .gateway, .remote: false
            }
        }
    }

    /// Makes an ordinary client a replica. Returns nil if the client sends changes, and so cannot be one.
    package func becomeReplica() -> Replica? {
        if case .ordinary = role { role = .replica(Replica()) }
        return replica
    }
}
