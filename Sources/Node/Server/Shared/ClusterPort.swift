// The connection between workers and the cluster's thread: workers send requests, and it answers with bytes.

package import ApusCluster
package import ApusConfiguration
package import ApusCoordination
package import ApusEngine
package import ApusProtocol
internal import ApusSystem
package import Synchronization

/// The operations that requests can use on the cluster's thread.
package protocol ClusterContext: AnyObject {
    var state: ClusterState { get set }
    var timeline: Timeline { get set }
    var now: Instant { get }
    /// Carries out the effects of the changes to `state` so far.
    func settle()
    /// The text of CLUSTER INFO.
    var infoText: String { get }
    /// Adopts another configuration.
    func configure(_ configuration: Configuration)
    /// Bytes that wait to be sent on a link, and the capacity of their buffer.
    func sendBuffer(of link: LinkID) -> (used: Int, allocated: Int)
    /// The text of CLUSTER NODES.
    func nodesText(for view: ClientView) -> String
    /// Cached replies about the topology.
    var replies: ClusterReplyCache { get }
    /// Changes shared entries on all members, and calls `completion` with their answers.
    func share(_ values: [SharedKey: [UInt8]?], then completion: @escaping (SharingReport) -> Void)
        throws(SharingRefusal)
    /// Answers the ticket when all members send these messages, too.
    func widenChannelFilter(by filter: ChannelFilter, then ticket: Ticket)
    /// Records that the workers have applied shared entries.
    func noteApplied(_ outcomes: [SharedOutcome])
}

/// Work for the cluster's thread.
package struct ClusterRequest: Sendable {
    /// The place of a request among those of its client.
    package struct Sequence: Sendable {
        let client: Int64
        let isChange: Bool
        /// Whether the client's transaction goes on with a CLUSTER command.
        let continues: Bool

        package init(client: Int64, isChange: Bool, continues: Bool) {
            (self.client, self.isChange, self.continues) = (client, isChange, continues)
        }
    }

    /// Identifies the client that waits for the reply; nil if none is wanted.
    package let ticket: Ticket?
    /// The version of RESP for the reply.
    package let version: UInt8
    /// Whether the request depends on the present keys, so that writes wait until it is carried out.
    package let holdsWrites: Bool
    /// Whether a script waits for the reply.
    let isFromScript: Bool
    /// nil unless a client has asked.
    let sequence: Sequence?
    /// Work for the first worker after `body` has succeeded. It calls `answer` when the client may get the reply.
    package var followUp: FollowUp?
    package let body: @Sendable (any ClusterContext, ReplyBuffer) -> Void

    package typealias FollowUp = @Sendable (Executor, _ answer: @escaping @Sendable () -> Void) -> Void

    package init(
        ticket: Ticket?,
        version: UInt8,
        holdsWrites: Bool,
        isFromScript: Bool = false,
        sequence: Sequence? = nil,
        followUp: FollowUp? = nil,
        body: @escaping @Sendable (any ClusterContext, ReplyBuffer) -> Void
    ) {
        self.ticket = ticket
        self.version = version
        self.holdsWrites = holdsWrites
        self.isFromScript = isFromScript
        self.sequence = sequence
        self.followUp = followUp
        self.body = body
    }
}

/// Thread: any.
package final class ClusterPort: Sendable {
    package let mailbox: Mailbox<ClusterRequest>
    /// The cluster's thread sleeps in this poller, and a request wakes it.
    let poller: Poller
    /// Renewed twice per second; nil before the first tick.
    package let figures = Mutex<ClusterFigures?>(nil)
    package let roster = Mutex(ReplicaRoster())
    /// The ids of the cluster and of the node, once the cluster has served its slots. A cluster that forms may change its id.
    let servingIdentity = Mutex<(cluster: String, node: String)?>(nil)
    /// Whether a rolling update may stop the next node, as far as the cluster's state tells.
    let isReady = Atomic(false)
    /// Renewed with each slot map.
    package let redisMembers = Mutex(RedisMembers())
    private let links = Atomic<Int>(0)
    private let unsent = Atomic<Int>(0)
    private let lagging = Atomic<Bool>(false)
    private let laggingChannels = Mutex(ChannelFilter.all)

    init(_ poller: Poller) {
        self.poller = poller
        mailbox = Mailbox { poller.wake() }
    }

    /// The number of links on the cluster bus.
    package var linkCount: Int {
        get { links.load(ordering: .relaxed) }
        set { links.store(newValue, ordering: .relaxed) }
    }

    /// The capacity of the send buffers of the cluster bus, in bytes. Updated ten times per second.
    package var unsentByteCount: Int {
        get { unsent.load(ordering: .relaxed) }
        set { unsent.store(newValue, ordering: .relaxed) }
    }

    /// Whether a link sends more slowly than messages are published.
    var hasLaggingLink: Bool { lagging.load(ordering: .relaxed) }

    /// Whether such a link carries the messages of a channel.
    func isLagging(for channel: [UInt8]) -> Bool { hasLaggingLink && laggingChannels.withLock { $0.matches(channel) } }

    /// - Parameter channels: those of the links that lag; nil if there is none.
    func noteLagging(_ channels: ChannelFilter?) {
        if let channels { laggingChannels.withLock { $0 = channels } }
        lagging.store(channels != nil, ordering: .relaxed)
    }

    func configurationDidChange(_ configuration: Configuration) {
        tell { $0.configure(configuration) }
    }

    func record(_ incident: Incident) { tell { $0.timeline.add(incident, at: $0.now) } }

    /// Runs `body` on the cluster's thread, without a reply.
    ///
    /// - Parameter byteCount: the size of the bytes that `body` has captured.
    package func tell(byteCount: Int = 0, _ body: @escaping @Sendable (any ClusterContext) -> Void) {
        let request = ClusterRequest(ticket: nil, version: 2, holdsWrites: false) { context, _ in body(context) }
        mailbox.post(request, byteCount: byteCount)
    }

    /// Runs `body` on the cluster's thread, and returns its result. Thread: neither that one nor a worker's.
    func wait<Value: Sendable>(for body: @escaping @Sendable (any ClusterContext) -> Value) -> Value {
        awaitResult { finish in tell { finish(body($0)) } }
    }
}
