// Tells the gateway where a command must run. Redis calls this the request and the response policy.

public import ApusProtocol

public enum Routing: Equatable, Sendable {
    /// On the entry node. This is the default of a command without keys.
    case local
    /// On one shard, which has or gets all its keys, or on any primary if a call names none. This is the default of the others.
    case together
    /// Each shard gets the command with its own keys.
    case split(ReplyMerge)
    /// The keys are tried in their order, until one gives a reply that is not null.
    case firstReady
    /// Each shard reads its own streams, and the command waits if none has entries.
    case allReady
    /// On all primaries.
    case shards(ReplyMerge)
    /// On all members that can be reached.
    case nodes(ReplyMerge)
    /// On the owner of the slot in its argument at `cursorPosition`, a `PortableCursor`.
    case cursor
    case watch
    case transaction
    /// On the entry node. The reply waits until all other members know the change of subscriptions.
    case subscription
    /// On the entry node. With `gateway-view node`, the gateway adds the section Keyspace of all shards.
    case information

    public var isByKeys: Bool {
        switch self {
        case .together, .split, .firstReady, .allReady: true
        default: false
        }
    }

    /// Whether only a primary with its data can run the command.
    public var needsOwner: Bool {
        switch self {
        case .local, .nodes, .subscription, .information: false
        default: true
        }
    }
}

/// How the replies of several nodes become one. An error is the whole reply, except for `own` and `anySuccess`.
public enum ReplyMerge: Equatable, Sendable {
    /// All replies say the same, such as OK.
    case agreement
    case sum
    /// The least integer, or an array with the least of each element.
    case minimum
    /// An array with one element for each key.
    case inKeyOrder
    /// The elements of all arrays.
    case concatenation
    /// Any reply that is not null.
    case random
    /// The reply of the entry node.
    case own
    /// Any reply that is not an error.
    case anySuccess
}

extension Command {
    /// Whether a call must not be repeated. A script may write unless its command is one that only reads.
    public var mayChangeAnything: Bool {
        !flags.contains(.readonly) && !flags.isDisjoint(with: [.write, .mayReplicate, .admin])
    }

    /// Whether a call that is no script uses keys that it does not name, as SORT does with patterns.
    public func reachesBeyondKeys(_ arguments: Arguments) -> Bool {
        if case .keysAndBeyond(let reachesBeyond) = scope { reachesBeyond(arguments) } else { false }
    }

    public var cursorPosition: Int { if case .cursor(let position, _) = scope { position } else { 1 } }

    /// Whether each call names keys, and touches no others.
    public var usesOnlyNamedKeys: Bool {
        if case .keys = scope { !keys.isEmpty && !traits.contains(.hasCursorAsKey) } else { false }
    }

    /// Whether one shard alone would give a wrong reply, in a transaction or a script. WAIT does not wait there.
    public var needsAllShards: Bool {
        switch routing {
        case .shards, .cursor: !flags.contains(.blocking)
        default: false
        }
    }
}
