// Decides whether a command runs here, and which error its client gets if not. The order of the checks is that of
// Valkey 9.1.

/// The properties of a command and its client that the decision depends on, besides the slot.
public struct RequestTraits: OptionSet, Sendable {
    public let rawValue: UInt8

    public init(rawValue: UInt8) { self.rawValue = rawValue }

    /// The command writes, or is an EXEC with such a command.
    public static let write = RequestTraits(rawValue: 1)
    /// The client has sent READONLY.
    public static let readOnlyClient = RequestTraits(rawValue: 2)
    /// The client's last command was ASKING, or the command implies it.
    public static let asking = RequestTraits(rawValue: 4)
    /// A sharded Pub/Sub command, such as SPUBLISH: the channel decides the slot, not a key.
    public static let shardPubSub = RequestTraits(rawValue: 8)
    /// MIGRATE, which moves the keys of an open slot: one that is being moved between two nodes.
    public static let migrate = RequestTraits(rawValue: 16)
}

/// The number of different keys in a command, and the number of those that do not exist.
public struct KeyPresence: Equatable, Sendable {
    public var distinctCount: Int
    public var missingCount: Int

    public init(distinctCount: Int, missingCount: Int) {
        self.distinctCount = distinctCount
        self.missingCount = missingCount
    }
}

/// Where a command must run, or why it cannot.
public enum Route: Equatable, Sendable {
    case here
    case moved(NodeIndex)
    case ask(NodeIndex)
    case tryAgain
    /// This node has offered the slot, and does not know yet whether it was taken.
    case handOver
    case unassigned
    case down
    case downForWrites
    /// A client of Sentinel writes to a node that is not a working primary.
    case readOnly
}

extension SlotMap {
    /// The error for a command with keys in several slots.
    public static let crossSlotError = "CROSSSLOT Keys in request don't hash to the same slot"

    /// Where a command on `slot` must run. Only needed if `servesHere` is false.
    ///
    /// - Parameter presence: counts the command's keys without changing or expiring them. Called for open slots only.
    public func route(_ slot: Int, _ traits: RequestTraits, presence: () -> KeyPresence) -> Route {
        if refusesAsReadOnly(traits) { return .readOnly }
        guard let owner = owner(of: slot) else { return .unassigned }
        if let refusal = refusalWhenDown(traits) { return refusal }
        if !traits.contains(.shardPubSub) {
            if owner == .myself, waitsForHandOver(slot) || undecided.refused.contains(slot) { return .handOver }
            if readable.contains(slot), !traits.contains(.write) { return .here }
        }

        // As in Valkey, the open slots of a replica only concern clients that have sent READONLY.
        let checksOpenSlots = isPrimary || traits.contains(.readOnlyClient)
        let target = checksOpenSlots ? migrationTarget(of: slot) : nil
        let isImporting = checksOpenSlots && importSource(of: slot) != nil
        if traits.contains(.migrate), isPrimary, target != nil || isImporting { return .here }
        if !traits.contains(.shardPubSub), target != nil || isImporting {
            let keys = presence()
            if let target, keys.missingCount > 0 {
                return keys.missingCount == keys.distinctCount ? .ask(target) : .tryAgain
            }
            if isImporting, traits.contains(.asking) {
                return keys.distinctCount > 1 && keys.missingCount > 0 ? .tryAgain : .here
            }
        }

        if owner == .myself { return .here }
        // The clients of Sentinel read from replicas without sending READONLY.
        let mayRead = !traits.isDisjoint(with: [.readOnlyClient, .shardPubSub]) || singleShard.sentinelName != nil
        if mayRead, !traits.contains(.write), !isPrimary, owner == primary { return .here }
        // Clients would take a redirection without an address for one to this node.
        return endpoint(of: owner).map { $0.port == 0 && $0.tlsPort == 0 } == true ? .unassigned : .moved(owner)
    }

    private func refusalWhenDown(_ traits: RequestTraits) -> Route? {
        guard health == .fail else { return nil }
        if traits.contains(.shardPubSub) { return allowsShardPubSubWhenDown ? nil : .down }
        guard allowsReadsWhenDown else { return .down }
        return traits.contains(.write) ? .downForWrites : nil
    }

    /// The error for the client without its `-`, nil for a command that runs here.
    public func errorText(_ route: Route, slot: Int, for client: ClientView) -> String? {
        switch route {
        case .here: nil
        case .moved(let index): redirection("MOVED", slot, to: index, for: client)
        case .ask(let index): redirection("ASK", slot, to: index, for: client)
        case .tryAgain: "TRYAGAIN Multiple keys request during rehashing of slot"
        case .handOver: "TRYAGAIN The slot is being handed over to another node"
        case .unassigned: "CLUSTERDOWN Hash slot not served"
        case .down: "CLUSTERDOWN The cluster is down"
        case .downForWrites: "CLUSTERDOWN The cluster is down and only accepts read commands"
        case .readOnly where isPrimary: "READONLY You can't write while the cluster is down."
        case .readOnly: "READONLY You can't write against a read only replica."
        }
    }

    private func redirection(_ word: String, _ slot: Int, to index: NodeIndex, for client: ClientView) -> String {
        guard let endpoint = endpoint(of: index) else { preconditionFailure("slot \(slot) has an unknown owner") }
        return "\(word) \(slot) \(endpoint.host(preferredEndpoint, for: client)):\(endpoint.port(for: client))"
    }
}
