// A session: the state of one client, without its socket.

public import ApusCluster
public import ApusCommands
public import ApusProtocol

/// The state of the conversation with one client.
///
/// Thread: the worker that the client belongs to, always the same.
open class Session {
    public final let id: Int64
    /// The number of the worker.
    public final let worker: Int
    public final let createdAt: Int64
    /// How addresses of nodes are shown to the client.
    public final let view: ClientView

    public final var database = 0 { didSet { profileDidChange() } }
    /// The client's version of RESP: 2 or 3.
    public final var version: UInt8 = 2 {
        didSet {
            subscriptionsDidChange()
            profileDidChange()
        }
    }
    public final var obstacles: Obstacles = []
    /// Received bytes that have not run yet.
    public final let input = InputBuffer()
    public final var partial = PartialRequest()
    public final var name: [UInt8] = [] { didSet { profileDidChange() } }
    public internal(set) final var isAuthenticated = false
    /// Whether the client could run commands at some time. RESET does not change this.
    public internal(set) final var hasHadAccess: Bool
    /// A copy of the client's user; nil for the primary and for files, which have all rights.
    public internal(set) final var user: User? {
        didSet {
            granted = GrantedCommands()
            profileDidChange()
        }
    }
    /// Further rights that must allow each command, too. `setUser` must follow a change.
    public final var secondUser: User? { didSet { granted = GrantedCommands() } }
    final var granted = GrantedCommands()
    /// Whether the client sent READONLY.
    public final var isReadOnly = false
    /// Whether the client's commands do not count as accesses (CLIENT NO-TOUCH).
    public final var isNoTouch = false { didSet { profileDidChange() } }
    /// Whether the client has sent CLIENT CAPA redirect.
    public final var followsRedirections = false
    /// Whether the client has sent CLIENT CAPA databases, as tools do that move or copy the keys of the gateway.
    public final var usesGatewayDatabases = false
    /// Whether the client has sent CLUSTER RECOVERY ENTER, so that it may use the slots that are being restored.
    public final var isRecovering = false { didSet { obstacles.insert(.recovering) } }
    /// The number of CLUSTER RECOVERY FENCE; 0 for none. The session ends its work when a greater one has come.
    public final var recoveryRun: Int64 = 0 { didSet { obstacles.insert(.recovering) } }
    /// Whether the session applies the batches of a standby.
    public internal(set) final var isApplier = false
    public final var replyMode = ReplyMode.on
    /// The commands after MULTI.
    public final var transaction: Transaction?
    /// The watched keys, with one `Watch` for each WATCH command that has added keys.
    public internal(set) final var watches: [Watch] = []
    /// The keys of all `watches`. A key is watched only once.
    public internal(set) final var watchedKeys: Set<KeyName> = []
    /// The subscriptions to channels and patterns; nil if there are none.
    final var subscriptions: Subscriptions? { didSet { subscriptionsDidChange() } }
    /// The beginning of the last channel on which it has published for a slow node.
    final var slowChannel: [UInt8] = []
    /// Whether the client is subscribed to a channel or a pattern.
    public internal(set) final var isSubscriber = false
    /// Whether the client must not be closed for its memory (CLIENT NO-EVICT).
    public final var isNoEvict = false { didSet { profileDidChange() } }
    /// Whether the client has run an administrative command on a spare place.
    package internal(set) final var hasAdministered = false
    /// The options of CLIENT TRACKING; nil if it is off.
    public final var tracking: Tracking? {
        didSet {
            if tracking == nil { obstacles.remove(.tracksReads) } else { obstacles.insert(.tracksReads) }
            mayGetPushes = isSubscriber || tracking != nil || isTrackingTarget
        }
    }
    /// Whether CLIENT TRACKING is on. This is cheaper than a look at `tracking`.
    public final var cachesKeys: Bool { @inline(__always) get { obstacles.contains(.tracksReads) } }
    /// Whether a client has named this one in CLIENT TRACKING … REDIRECT. It is not reset.
    public final var isTrackingTarget = false { didSet { if isTrackingTarget { mayGetPushes = true } } }
    /// Whether the client may get published messages or invalidations.
    public internal(set) final var mayGetPushes = false
    /// The reason why the client waits; nil if it does not.
    public internal(set) final var suspension: Suspension?
    /// When the next request first had to wait, in steady milliseconds.
    final var postponedSince: Int64?
    /// Whether the request that `Admission` has postponed last is a blocking command.
    final var isPostponedToBlock = false
    /// Whether the client has stopped sending, and has probably left.
    public final var hasHungUp = false
    /// The script of the command that is being admitted; nil if the command names none that exists.
    final var script: Script?
    /// How often the partitions of the client's next command were found busy.
    final var busyCount = 0
    /// When the client's next command stops waiting for the copies of a snapshot, in steady milliseconds. 0: it does not
    /// wait.
    final var delayEnd: Int64 = 0
    /// Kept alive by the command table.
    @safe public final unowned(unsafe) var lastCommand: Command?
    public final var commandCount: Int64 = 0
    /// The commands of this session, if they are not those of the node. The node keeps the table alive.
    @safe public final unowned(unsafe) var ownTable: CommandTable?
    /// Nil for an ordinary client.
    package final var router: (any SessionRouter)? {
        didSet { (isRouted, isRemote) = (router != nil, router?.servesAnotherNode == true) }
    }
    /// Whether there is a `router`. This is cheaper than a look at it.
    public private(set) final var isRouted = false
    /// Whether its requests come from the gateway of a node, and not from a client.
    public private(set) final var isRemote = false
    /// Changes with each setting that another node needs to run commands for the client.
    public private(set) final var profileVersion = 0

    public enum ReplyMode: Sendable {
        case on, off
        /// `CLIENT REPLY SKIP` was just received.
        case skipNext
        /// The reply of the running command is omitted.
        case skipping
        /// The client is a replica. A reply would be mixed with the changes, so it ends the connection instead.
        case forbidden
    }

    /// Conditions that make the next command take the slow path. They are checked together, once per command.
    public struct Obstacles: OptionSet, Sendable {
        public let rawValue: UInt32
        public init(rawValue: UInt32) { self.rawValue = rawValue }

        public static let unauthenticated = Obstacles(rawValue: 1 << 0)
        /// No selector of the client's user allows everything.
        static let restricted = Obstacles(rawValue: 1 << 20)
        /// Commands are queued for EXEC.
        public static let transaction = Obstacles(rawValue: 1 << 1)
        public static let repliesOff = Obstacles(rawValue: 1 << 2)
        /// The connection ends when the replies are sent.
        public static let closing = Obstacles(rawValue: 1 << 3)
        /// The connection ends at once.
        public static let killed = Obstacles(rawValue: 1 << 4)
        /// The client has sent ASKING, so the next command may be served in a slot that is being imported.
        public static let asking = Obstacles(rawValue: 1 << 5)
        /// The client has sent CLIENT IMPORT-SOURCE ON.
        public static let importSource = Obstacles(rawValue: 1 << 23)
        /// The client is a monitor or a replica, so commands that read or write data are refused.
        public static let onlyListens = Obstacles(rawValue: 1 << 6)
        /// The client is a subscriber with RESP2, and may only send a few commands.
        static let onlySubscribes = Obstacles(rawValue: 1 << 7)

        /// CLIENT TRACKING is on, so the keys that the client reads may have to be remembered.
        static let tracksReads = Obstacles(rawValue: 1 << 18)
        /// The router wants the `KeyAges` of each command.
        package static let reportsAges = Obstacles(rawValue: 1 << 21)
        /// The commands have run before, so their hits and misses do not count.
        package static let repeatsReads = Obstacles(rawValue: 1 << 22)
        /// The client has connected beyond `maxclients`, and may only log in, look at the node and administer it.
        package static let onSparePlace = Obstacles(rawValue: 1 << 31)

        // The following obstacles apply to all clients of a worker.

        /// Commands are sent to monitors.
        static let monitored = Obstacles(rawValue: 1 << 8)
        static let paused = Obstacles(rawValue: 1 << 9)
        /// Keys are in transit.
        static let inTransit = Obstacles(rawValue: 1 << 10)
        /// A `KeyGuard` may withhold keys.
        static let guarded = Obstacles(rawValue: 1 << 27)
        /// The data of this node have another `Placement` than the cluster.
        static let misplaced = Obstacles(rawValue: 1 << 28)
        /// The data of some slots of this node are not back yet, or the session brings them back.
        static let recovering = Obstacles(rawValue: 1 << 29)
        /// A standby is copying its source, or the session applies its batches.
        static let standby = Obstacles(rawValue: 1 << 30)
        /// Requests are measured for COMMANDLOG, or their keys are counted for HOTKEYS.
        static let measured = Obstacles(rawValue: 1 << 24)
        /// Clients that follow redirections are sent to the primary.
        static let redirects = Obstacles(rawValue: 1 << 25)
        /// Writes are refused with `Conditions.writeRefusal`.
        static let refusesWrites = Obstacles(rawValue: 1 << 13)
        /// Writes are refused, because this node copies the data of a primary.
        static let readOnly = Obstacles(rawValue: 1 << 14)
        /// Commands without the flag `stale` are refused (`Conditions.isStale`).
        static let stale = Obstacles(rawValue: 1 << 15)
        /// The data are being loaded.
        static let loading = Obstacles(rawValue: 1 << 16)
        /// New data are being loaded beside the present ones.
        static let staging = Obstacles(rawValue: 1 << 17)
        /// Keys must be copied for a snapshot before they change.
        static let inSnapshot = Obstacles(rawValue: 1 << 12)
        /// A script is slow, or the worker is stalled.
        static let besideScript = Obstacles(rawValue: 1 << 26)
        /// This worker has sent more messages than workers or the cluster bus can deliver.
        static let congested = Obstacles(rawValue: 1 << 19)
        /// The costs of commands are counted for each slot.
        static let countedBySlot = Obstacles(rawValue: 1 << 11)
    }

    public init(id: Int64, worker: Int, view: ClientView = ClientView(), now: Int64, isAuthenticated: Bool = true) {
        self.id = id
        self.worker = worker
        self.view = view
        createdAt = now
        (self.isAuthenticated, hasHadAccess) = (isAuthenticated, isAuthenticated)
        if !isAuthenticated { obstacles.insert(.unauthenticated) }
    }

    /// How long after its arrival a command may still wait for a primary, a pause or a lock, although its client has
    /// hung
    /// up. Some programs send a write and close at once. An element that a blocking command took would be lost.
    public static func graceMilliseconds(isBlocking: Bool) -> Int64 { isBlocking ? 100 : 1000 }

    public final func profileDidChange() { profileVersion &+= 1 }

    /// The client's address, for the slow log and for monitors.
    open var address: String { "" }

    /// The client's address as MONITOR shows it.
    open var monitorAddress: String { address }

    /// Describes the client for the ACL log.
    open func summary(now: Int64) -> String { "id=\(id)" }

    /// Whether the client may use DEBUG.
    open var mayDebug: Bool { true }

    public final var sessionAddress: SessionAddress { SessionAddress(worker: worker, id: id) }

    /// Whether the last command has begun, and its reply comes later.
    public final var awaitsReply: Bool {
        switch suspension {
        case nil, .postponed: false
        case .keys, .parts, .longCommand, .stalled, .forwarded: true
        }
    }

    /// Whether the last command keeps its worker from finishing its turn.
    public final var isStalled: Bool { if case .stalled = suspension { true } else { false } }

    /// Whether the last command waits for keys.
    public final var waitsForKeys: Bool { if case .keys = suspension { true } else { false } }
}
