// Lets a floor above decide where the commands of a session run. The gateway has one router for each end of a link.

package import ApusCommands
package import ApusProtocol

/// The result of the step *take*.
package enum CommandPlacement {
    case here
    /// The command does not run, and its reply was written, such as a redirection.
    case answered
    /// One of the partitions is locked for other work, or the slot is being handed over.
    case busy
    /// As `Interruption.elsewhere`.
    case elsewhere
}

/// The fate of a request that names no command.
package enum RequestHandling {
    case unknown
    case handled(Interruption?)
}

/// Makes a blocked command only tell that a key may be ready, instead of running again.
package struct WaitSignal {
    let reply: [UInt8]
    /// How long the client has been blocked already. It keeps its place in the queue.
    let waitedMilliseconds: Int64

    package init(reply: [UInt8], waitedMilliseconds: Int64) {
        self.reply = reply
        self.waitedMilliseconds = waitedMilliseconds
    }
}

package enum TrackingEvent {
    case optionsChanged
    /// Nil stands for all keys.
    case invalidated([[UInt8]]?)
    /// The client of REDIRECT has disconnected.
    case lostTarget
}

/// A routed session sees the cluster as one server: it gets no redirection, and may use keys of several slots. The
/// executor asks no router about a command with one key that this node serves.
///
/// Memory: the session owns its router. Thread: the worker's.
package protocol SessionRouter: AnyObject {
    /// Whether the requests come from another node.
    var servesAnotherNode: Bool { get }
    /// Whether the next commands count as preceded by ASKING.
    var isAsking: Bool { get }

    /// Returns false if it is plain without a look at the keys that the command runs elsewhere.
    func mayRunHere(_ command: Command, _ arguments: Arguments) -> Bool
    /// Decides about a command whose partitions are locked.
    func place(_ command: Command, _ arguments: Arguments) -> CommandPlacement
    /// Returns true if the router takes a refused command elsewhere, so that it gets no error.
    func retries(_ command: Command, after refusal: CommandRefusal) -> Bool
    /// A script of the last request was undone, and the request must run as a transaction across shards.
    func scriptNeedsOtherShards()
    /// Whether neither rights nor `rename-command` may stop the command.
    func exempts(_ command: Command) -> Bool
    func handle(unknown request: Arguments) -> RequestHandling
    /// The running command blocks. Returns nil if it must be served as usual.
    func beginWait(_ request: WaitRequest) -> WaitSignal?
    /// Returns true if another node publishes the message of the running command, so that this one must not.
    func relays(_ message: Bytes, to channel: Bytes) -> Bool
    /// Like `relays`, but the messages leave only with the session's reply, which waits until their commit is safe. If
    /// the session ends before that, the router passes them to `Broker.publishWhenSafe`.
    func relaysWithReply(_ commit: CommittedMessages) -> Bool
    /// The running command has read a key that has changed lately. It needs `Obstacles.reportsAges`.
    func didRead(slot: Int, ageMicroseconds: UInt32)
    /// Whether the commands are this node's share of one that an entry node has admitted.
    var wantsShare: Bool { get }
    /// Returns nil if the command is not logged here.
    ///
    /// - Parameter isQueued: whether the command runs within a transaction.
    func role(of command: Command, isQueued: Bool) -> CommandLog.Role?
    /// The session has begun or ended a subscription.
    func subscriptionDidChange(_ topic: Topic, isOn: Bool)
    /// Takes the place of a message to a tracking client.
    func track(_ event: TrackingEvent)
    func watchesDidEnd()
    func sessionDidEnd()
}

extension SessionRouter {
    package var servesAnotherNode: Bool { false }
    package var isAsking: Bool { false }
    package func mayRunHere(_ command: Command, _ arguments: Arguments) -> Bool { true }
    package func place(_ command: Command, _ arguments: Arguments) -> CommandPlacement { .here }
    package func exempts(_ command: Command) -> Bool { false }
    package func handle(unknown request: Arguments) -> RequestHandling { .unknown }
    package func beginWait(_ request: WaitRequest) -> WaitSignal? { nil }
    package func relays(_ message: Bytes, to channel: Bytes) -> Bool { false }
    package func relaysWithReply(_ commit: CommittedMessages) -> Bool { false }
    package func scriptNeedsOtherShards() {}
    package func didRead(slot: Int, ageMicroseconds: UInt32) {}
    package func subscriptionDidChange(_ topic: Topic, isOn: Bool) {}
    package func role(of command: Command, isQueued: Bool) -> CommandLog.Role? { .whole }
    package var wantsShare: Bool { false }
    package func watchesDidEnd() {}
    package func sessionDidEnd() {}
}
