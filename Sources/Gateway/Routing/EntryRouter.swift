// Decides whether the entry node runs a command of its client itself. If not, the request stays in the client's input,
// and its `Forwarder` takes it.

internal import ApusCommands
internal import ApusEngine
internal import ApusProtocol

/// Thread: the worker's.
final class EntryRouter: SessionRouter {
    /// Whether remote sessions watch keys for the client.
    private(set) var watchesElsewhere = false
    /// Whether the executor has undone the next request.
    private var isUndone = false

    @safe private unowned(unsafe) let session: Session
    private let shard: ShardAccess
    /// It owns the router.
    @safe unowned(unsafe) var client: Forwarder?

    init(_ session: Session, _ shard: ShardAccess) {
        self.session = session
        self.shard = shard
    }

    func mayRunHere(_ command: Command, _ arguments: Arguments) -> Bool {
        // A remote session can fail a write that lacks its quorum, and repeat a read. A client would lose its
        // connection.
        func servesKeys(of command: Command, _ arguments: Arguments) -> Bool {
            // It can also send a transaction again whose script has met a refusal.
            let mayBeRefused = command.flags.contains(.runsScript) && shard.refusalOfWrites(for: session) != nil
            return !shard.hasWriteQuorum && !session.cachesKeys && !mayBeRefused
                && shard.servesKeys(of: command, arguments)
                && !shard.expectsOtherShards(command, arguments, under: shard.slotMap)
        }
        switch command.routing {
        case .local, .subscription: return true
        case .information: return client?.gateway.showsCluster == true
        case .watch: return session.transaction != nil  // It gets an error.
        case .transaction:
            guard let transaction = session.transaction else { return true }
            return !watchesElsewhere && !transaction.isAborted
                && !shard.expectsOtherShards(transaction, under: shard.slotMap)
                && transaction.queued.allSatisfy { queued in
                    let (command, routing) = (queued.command, queued.command.routing)
                    return routing.isByKeys
                        ? servesKeys(of: command, queued.arguments.arguments)
                        : !routing.needsOwner && routing != .subscription
                }
        // A wait must go on when its slot moves.
        case let routing:
            return routing.isByKeys && !command.flags.contains(.blocking) && servesKeys(of: command, arguments)
        }
    }

    func retries(_ command: Command, after refusal: CommandRefusal) -> Bool {
        refusal.willPass && command.routing.needsOwner
    }

    func role(of command: Command, isQueued: Bool) -> CommandLog.Role? {
        command.usesCommandLog && client?.gateway.showsCluster == true ? nil : .whole
    }

    func scriptNeedsOtherShards() { isUndone = true }
    func takeUndone() -> Bool { exchange(&isUndone, with: false) }

    func noteRemoteWatch() { watchesElsewhere = true }
    func watchesDidEnd() { watchesElsewhere = false }

    func subscriptionDidChange(_ topic: Topic, isOn: Bool) {
        client?.needFeeds().subscriptionDidChange(topic, isOn: isOn)
    }

    func track(_ event: TrackingEvent) {
        guard let client else { return }
        switch event {
        case .optionsChanged: client.needFeeds().trackingDidChange()
        case .invalidated(let keys?): client.feeds?.tracking?.add(InvalidatedKeys(keys: keys))
        // This node is emptied. A client that has remote sessions hears of a flush from them.
        case .invalidated where client.feeds?.tracking?.hasSources == false: client.feeds?.tracking?.add(.all)
        case .invalidated, .lostTarget: return
        }
        client.alert()
    }
}
