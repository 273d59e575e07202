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
    private(set) var isUndone = false

    /// It owns the router.
    @safe unowned(unsafe) var client: Forwarder?

    func mayRunHere(_ command: Command, _ arguments: Arguments) -> Bool {
        guard let client, case .here = ExecutionPlan(command, arguments, ClientFacts(client)) else { return false }
        return !client.missingScripts.check(command, arguments, of: client)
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
