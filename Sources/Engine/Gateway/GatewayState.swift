// The part of a session that concerns the gateway.

public import ApusCluster
internal import ApusCommands
public import ApusProtocol
internal import ApusTransactions

public struct GatewayState {
    public enum Role: UInt8 {
        case none
        /// A client of `gateway-port`.
        case client
        /// The session that runs the forwarded commands of such a client, on the owner of their keys.
        case remote
    }

    public var role = Role.none
    /// For a client: whether its remote sessions watch keys. The executor resets it when it ends the watches.
    public var watchesElsewhere = false
    /// For a remote session.
    public var options = RemoteOptions()
    /// For a remote session: its user as the entry node knows it; nil if that may do everything. Both must allow a
    /// command.
    public var entryUser: User?
    /// For a remote session: the last attempt of a transaction for which it has reserved keys.
    var attempt: TransactionID?
    /// For a remote session: the keys that it observes for a transaction.
    var readSet: ReadSet?
    /// For a client: its `commandCount` when the other members were sent the change of subscriptions that runs next.
    fileprivate var mirroredAt: Int64 = -1
}

/// The conditions under which a remote session runs its next commands.
public struct RemoteOptions: Equatable {
    /// Whether they count as preceded by ASKING.
    public var isAsking: Bool
    /// Whether a blocking command must not run, but only say when one of its keys exists.
    public var onlyWaits = false
    /// If set, they run only while this node serves exactly these slots.
    public var expectedSlots: SlotDigest?
    /// How long their client has been blocked already. A command that must wait again keeps its place in the queue.
    public var waitedMilliseconds: UInt32 = 0

    public init(isAsking: Bool = false) { self.isAsking = isAsking }

    public init(_ bytes: Bytes) {
        let flags = bytes.isEmpty ? 0 : bytes[0]
        (isAsking, onlyWaits) = (flags & 1 != 0, flags & 2 != 0)
        waitedMilliseconds = bytes.count >= 5 ? bytes.word32(at: 1) : 0
        expectedSlots = bytes.count >= 13 ? SlotDigest(value: bytes.word64(at: 5)) : nil
    }

    public var encoded: [UInt8] {
        func bytes(of number: some FixedWidthInteger) -> [UInt8] {
            stride(from: 0, to: number.bitWidth, by: 8).map { UInt8(truncatingIfNeeded: number >> $0) }
        }
        let flags: UInt8 = (isAsking ? 1 : 0) | (onlyWaits ? 2 : 0)
        return [flags] + bytes(of: waitedMilliseconds) + (expectedSlots.map { bytes(of: $0.value) } ?? [])
    }
}

extension Session {
    /// Whether the gateway may take the next request without the executor's admission, if the user may send it.
    public final var mayForwardDirectly: Bool { obstacles.isSubset(of: .restricted) && partial.isUntouched }

    /// Whether `command` is the MULTI or EXEC of a remote session. Neither rights nor `rename-command` may stop these,
    /// because the commands between them would run one by one, or never.
    final func isForwardingTransaction(with command: Command) -> Bool {
        gateway.role == .remote && (command === TransactionCommands.multi || command.runsTransaction)
    }

    /// Whether the other members were sent the change of subscriptions that the next command makes.
    public final var isAboutToSubscribe: Bool { gateway.mirroredAt == commandCount }
    public final func noteMirrored() { gateway.mirroredAt = commandCount }

    public final func isSubscribed(to name: Bytes, _ kind: ChannelKind) -> Bool {
        subscriptions?[kind][HashableBytes(name)] != nil
    }

    /// The words of commands that make the same subscriptions. Each has one, which a user may be denied alone.
    public final var subscribingRequests: [[[UInt8]]] {
        [(ChannelKind.plain, "SUBSCRIBE"), (.pattern, "PSUBSCRIBE"), (.sharded, "SSUBSCRIBE")].flatMap {
            kind,
            command in
            (subscriptions?[kind].names ?? []).map { [Array(command.utf8), $0] }
        }
    }
}
