// The cluster's thread: it handles bus links and their packets, periodic work, and the administrator's commands.
//
// It serves no clients and reads no keys, so a slow command does not delay heartbeats. But heartbeats stop if a worker
// is stuck for seconds (`Watchdog`).

internal import ApusArchiver
internal import ApusCluster
internal import ApusConfiguration
internal import ApusCoordination
internal import ApusEngine
internal import ApusProtocol
internal import ApusStorage
internal import ApusSystem
internal import Glibc
internal import Synchronization

/// Runs the cluster's state machine. Thread: its own, from `start` on.
final class ClusterThread: ClusterContext, @unchecked Sendable {
    @safe unowned(unsafe) let node: Node
    var state: ClusterState
    var timeline = Timeline()
    /// Receives the requests of workers.
    let port: ClusterPort
    private let poller: Poller
    private var configuration: Configuration
    private lazy var network = BusNetwork(self, node, port, configuration)
    private let file: NodesFile
    private let disk: ClusterDisk
    private(set) var nodesKeeper: NodesFileKeeper
    private lazy var requests = ClusterRequestHandler(self)
    private var effects: [ClusterEffect] = []
    private var nodesText = NodesTextCache()
    let replies = ClusterReplyCache()
    private var nextTick: Int64
    private var lastTick: Int64?
    /// The changes of the primary that the first worker has not carried out yet. Until then, the status of replication
    /// belongs to the former primary.
    private var roleChangeCount = 0
    /// Counts the pauses for failovers.
    private var pauseCount = 0
    private var watchdog: Watchdog
    private var rosterVersion: ViewVersion?
    private var singleShard = SingleShardWatch()
    /// The difference between the wall clock and the time since boot, both at the start. `now` is the time since boot
    /// plus this offset. So no peer seems dead when someone sets the wall clock. The time since boot includes
    /// suspensions of the machine, so a lease can expire during one.
    private let clockOffset: Int64
    /// The primary that this node copies; nil on a primary.
    private var source: ReplicationSource?
    private var tickCount = 0
    /// The facts from which `ClusterPort.servingIdentity` was last computed.
    private var toldNames: (map: SlotMap, cluster: ClusterID?, node: NodeID)?
    private var usageMeter = UsageMeter()
    private var filterKeeper: ChannelFilterKeeper
    private var recoveryKeeper: RecoveryKeeper
    lazy var keeper = SharedStateKeeper(configuration, disk)
    /// Whether the last published message of another node was dropped.
    private var dropsMessages = false
    private var wasDraining = false

    /// - Parameters:
    ///   - file: nodes.conf, locked for this process.
    ///   - saved: the commitments in that file; nil if it is empty.
    init(
        node: Node,
        port: ClusterPort,
        file: NodesFile,
        saved: Commitments?,
        state: ClusterState,
        clockOffset: Int64,
        _ configuration: Configuration
    ) throws(StartFailure) {
        self.node = node
        self.file = file
        filterKeeper = ChannelFilterKeeper(node.core)
        disk = try ClusterDisk(node.lifecycle)
        nodesKeeper = NodesFileKeeper(file, saved: saved, disk, node.lifecycle)
        var state = state
        let now = Instant(milliseconds: Clock.bootMilliseconds() + clockOffset)
        recoveryKeeper = RecoveryKeeper(&state, on: node, configuration, at: now)
        self.state = state
        self.clockOffset = clockOffset
        self.configuration = configuration
        nextTick = Clock.monotonicNanoseconds() / 1_000_000
        watchdog = Watchdog(workers: node.workers.map(\.pulse))
        (self.port, poller) = (port, port.poller)
    }

    var now: Instant { Instant(milliseconds: Clock.bootMilliseconds() + clockOffset) }

    func configure(_ configuration: Configuration) {
        network.configure(configuration)
        let changesPort = configuration.tls.encryptsReplication != self.configuration.tls.encryptsReplication
        self.configuration = configuration
        state.handle(.configured(ClusterConfiguration(configuration)), at: now)
        if changesPort, let source { follow(source) }
    }

    // MARK: The loop

    /// Carries out the first effects. Call this before the thread runs.
    func open() {
        requests.handleAll()
        settle()
        disk.wait(for: .save, patience: nil)
        file.sync()
        file.endNodeIfFailing()
    }

    /// Returns false if the system refuses.
    func start() -> Bool {
        node.lifecycle.start("cluster", interrupt: { [poller] in poller.wake() }) { [self] in
            run()
            node.lifecycle.linger(requests.handleAll)
            requests.handleAll()
            network.closeAll()
        }
    }

    private func run() {
        while !node.lifecycle.hasEnded {
            let monotonic = Clock.monotonicNanoseconds() / 1_000_000
            if monotonic >= nextTick { tick(monotonic) }
            requests.handleAll()
            filterKeeper.advance(&state, at: now)
            settle()
            let longest = network.continueFlow()
            settle()
            let sleep = port.mailbox.prepareToSleep() ? min(longest, Int32(clamping: max(0, nextTick - monotonic))) : 0
            let count = poller.wait(milliseconds: sleep)
            port.mailbox.didWake()
            reportPosition()
            for index in 0..<count {
                guard let (token, readiness) = poller.event(at: index) else { continue }
                network.handle(token, readiness)
            }
            settle()
        }
    }

    private func tendArchive() {
        let clock = node.archiver.clock
        if let heard = state.logicalTime(at: now) { clock.observe(heard) }
        let own = clock.exactTime()
        state.noteLogicalTime(own, at: now)
        state.noteArchive(isPending: node.archiver.isPending)
        guard let map = node.core.conditions.read({ $0.slotMap }) else { return }
        let names = (map: map, cluster: state.clusterID, node: state.myself.id)
        if let told = exchange(&toldNames, with: names), told.map === map, told.cluster == names.cluster,
            told.node == names.node
        {
            return
        }
        let id = names.node.description
        let identity = (cluster: state.clusterID?.description ?? id, node: id)
        // A node without slots is healthy by itself if the cluster needs no full coverage.
        let isServing = map.health == .ok && map.owner(of: 0) != nil && map.owner(of: slotCount - 1) != nil
        port.servingIdentity.withLock {
            if isServing { $0 = identity } else if $0?.cluster != identity.cluster { $0 = nil }
        }
    }

    private func tick(_ monotonic: Int64) {
        nextTick = max(nextTick + ClusterState.tickInterval.wholeMilliseconds, monotonic)
        let limit = configuration.watchdogMilliseconds
        if let change = watchdog.check(at: monotonic, limit: limit) {
            if !change.isAlive {
                let stuck = change.stuckWorkers.map(String.init).joined(separator: ", ")
                node.log.warning("Busy for more than \(limit) ms: worker \(stuck)")
            }
            state.handle(.workersRespond(change.isAlive), at: now)
        }
        network.tick()
        if node.archiver.clock.isUsed || state.logicalTime(at: now) != nil { tendArchive() }
        tickCount += 1
        tendFiles()
        let gap = exchange(&lastTick, with: monotonic).map { monotonic - $0 - disk.takeWaitedMilliseconds() } ?? 0
        state.handle(.vitalSigns(node.vitalSigns(pause: .milliseconds(gap) - ClusterState.tickInterval)), at: now)
        // This comes second, so that a report of a failed save also says that the node cannot save.
        state.handle(.canSave(nodesKeeper.canSave), at: now)
        tendDeparture()
        tendRecovery()
        if configuration.autopilot.isOn { state.noteUsage(usageMeter.usage(of: node, at: monotonic)) }
        state.handle(.tick, at: now)
        port.isReady.store(state.obstacleToReadiness == nil, ordering: .relaxed)
        singleShard.shareStatus(of: node, in: &state, configuration)
        if tickCount % 5 == 1 {
            let figures = ClusterFigures(state)
            port.figures.withLock { $0 = figures }
        }
        settle()  // Otherwise the reply to the next request would wait for the saves of this tick.
    }

    private func tendFiles() {
        for effect in nodesKeeper.takeDueEffects(since: now - max(state.configuration.nodeTimeout * 2, .seconds(2))) {
            carryOut(effect)
        }
        requests.sendLateReplies()
        if file.hasReplacedFiles { disk.submit(.closing) { [file] in file.closeReplacedFiles() } }
        if tickCount % 20 == 0, source != nil { disk.submit(.contact) { [node] in node.noteContactOnDisk() } }
        if tickCount % 20 == 10, case let folders = node.storage.foldersAside.withLock({ $0 }), !folders.isEmpty {
            disk.submit(.foldersAside) { [node] in
                let left = folders.filter(Files.isFolder)
                node.storage.foldersAside.withLock { $0 = left }
            }
        }
        guard tickCount % 10 == 0 else { return }
        if keeper.saveFailure != nil, disk.hasFinished(.sharedState) { keeper.save(state.sharedTable, node.log) }
        if nodesKeeper.failure != nil || configuration.autopilot.isOn && tickCount % 40 == 0 { nodesKeeper.probe() }
    }

    private func tendRecovery() {
        let hasSwitched = roleChangeCount == 0
        recoveryKeeper.tick(
            &state,
            on: node,
            configuration,
            hasCopiedPrimary: hasSwitched && node.replication.status.isUpToDate,
            at: now
        )
    }

    /// The clients of the gateway leave a drained node when it has no other task left.
    private func tendDeparture() {
        let isDraining = state.isDraining && configuration.hasGatewayPort
        if isDraining, state.myself.isPrimary, state.myself.slots.isEmpty {
            node.beginGatewayDrain(for: .departure, configuration)
        } else if wasDraining {
            node.endGatewayDrain(for: .departure)
        }
        if isDraining || wasDraining { state.noteClients(areLeft: isDraining && !node.isGatewayDrained) }
        wasDraining = isDraining
    }

    /// 0 while the node has no usable data, so that CLUSTER SLOTS sends no clients here. With `replica-write-quorum`, the
    /// other replicas need the true offset to tell whether they may be elected.
    private func announcedOffset(_ status: PrimaryLinkStatus) -> UInt64 {
        node.storage.lacksData && configuration.replicaWriteQuorum == 0
            ? 0 : UInt64(clamping: status.divergence.intactOffset ?? node.storage.changeLog.endOffset)
    }

    /// Reports the offset and history of the data, and when this replica last had all data of its primary.
    private func reportPosition() {
        let status = node.replication.status  // This comes first, so that the offset is not older.
        let offset = announcedOffset(status)
        state.handle(.placement(node.placement.report), at: now)
        state.handle(.holdsKeys(node.core.occupancy.hasKeys), at: now)
        state.handle(.history(ReplicationHistory.number(of: node.storage.changeLog.history.id)), at: now)
        state.handle(.replicationOffset(offset), at: now)
        state.handle(.changeOffset(UInt64(clamping: node.storage.changeLog.lastChangeOffset)), at: now)
        guard roleChangeCount == 0, let time = status.upToDateAt, offset >= status.catchUpOffset else { return }
        state.handle(.upToDate(now - .milliseconds(max(0, Clock.steadyMilliseconds() - time))), at: now)
    }

    // MARK: Effects

    /// Carries out the effects that the state machine asks for, in its order.
    func settle() {
        state.settle(at: now, into: &effects)
        // A primary that serves without its data may hand them over before the next tick, which would hide the loss.
        if state.myself.isPrimary, state.core.health == .ok, recoveryKeeper.isBlank(state) {
            tendRecovery()
            state.settle(at: now, into: &effects)
        }
        while !effects.isEmpty {
            node.replication.writeQuorum.shardEpoch = state.shardEpoch
            publishRoster()
            let batch = effects
            effects.removeAll(keepingCapacity: true)
            for effect in batch where !node.lifecycle.hasEnded && !nodesKeeper.holds(effect, at: now) {
                carryOut(effect)
            }
            state.settle(at: now, into: &effects)
        }
        publishRoster()
    }

    private func publishRoster() {
        // A node that has just learned of further replicas yields before it admits one.
        if state.isYielding { node.replication.writeQuorum.isYielding = true }
        let version = state.viewVersion(offsets: false)
        if exchange(&rosterVersion, with: version) != version {
            let roster = state.replicaRoster
            if port.roster.withLock({ exchange(&$0, with: roster) }) != roster, node.replication.writeQuorum.isOn {
                // A replica may have confirmed changes before the bus has told its role.
                node.core.post(
                    .perform { [replication = node.replication] _ in
                        replication.writeQuorum.countConfirmations(replication, at: Clock.steadyMicroseconds())
                    },
                    to: 0
                )
            }
        }
        if effects.isEmpty { node.replication.writeQuorum.isYielding = state.isYielding }
    }

    private func carryOut(_ effect: ClusterEffect) {
        switch effect {
        case .saveNodesConfiguration(let durably):
            nodesKeeper.save(state, durably: durably)
            state.handle(.canSave(nodesKeeper.canSave), at: now)
        case .syncNodesConfiguration: nodesKeeper.syncInBackground()
        case .publishSlotMap:
            let (map, members) = (state.slotMap, state.redisMembers)
            port.redisMembers.withLock { $0 = members }
            node.archiver.adopt(map, epoch: state.myself.configEpoch)
            node.publish(map)
            singleShard.follow(map, on: node)
        case .openLink(let link, let ip, let port): network.open(link, to: ip, port: Int(port))
        case .resolve(let seed): resolve(seed)
        case .closeLink(let link): network.close(link)
        case .send(let bytes, let link): network.send(bytes, on: link)
        case .dropKeys(let slots): node.core.dropKeys(of: slots, node.log)
        case .dropAllKeys:
            requests.noteTaskOfFirstWorker()
            node.dropAllKeys()
        case .deliver(let publication, let sharded):
            let wasDropping = exchange(&dropsMessages, with: !node.core.deliver(publication, sharded: sharded))
            if dropsMessages, !wasDropping { node.log.warning("A worker is busy. Messages of other nodes are dropped") }
        case .becomeReplica(let source): follow(source)
        case .startPromotion: follow(nil)
        case .pauseWrites(let until): pauseWrites(until: until)
        case .resumeWrites: node.resumeWrites()
        case .forgetConfirmations:
            node.onAllWorkers { worker in
                worker.disconnectReplicas()
                worker.node.replication.writeQuorum.forgetConfirmations()
            }
        case .offerDidEnd(let name, let isTaken): node.slotMigrations.offerDidEnd(name, isTaken: isTaken)
        case .importDidEnd(let transfer, let isTaken): node.slotMigrations.importDidEnd(transfer, isTaken: isTaken)
        case .renewLease(let end): node.core.conditions.leaseEnd = end.map { $0.milliseconds - clockOffset } ?? .max
        case .export(let request):
            node.slotMigrations.export(request, from: state.myself.id, limit: configuration.slotMigrationLogLength)
        case .measureSlots, .sizeSlots:
            node.measureSlots(includingLoad: effect == .measureSlots) { [port] costs in
                port.tell { $0.state.noteCosts(costs, at: $0.now) }
            }
        case .limitConfirmations(let offset):
            node.replication.confirmationLimit.store(
                offset.map(Int64.init(clamping:)) ?? .max,
                ordering: .sequentiallyConsistent
            )
        case .adoptSharedTable: keeper.adopt(state.sharedTable, patience: state.configuration.nodeTimeout / 3, on: node)
        case .sharingDidEnd(let number, let report): keeper.finish(number, with: report)
        case .log(let level, let text): node.log.write(Log.Level(level)) { text }
        case .record(let incident): timeline.add(incident, at: now)
        }
    }

    private func pauseWrites(until end: Instant) {
        pauseCount += 1
        node.pauseWrites(milliseconds: (end - now) / .milliseconds(1)) { [self, number = pauseCount] offset in
            port.tell { [self] _ in
                // Clients may have written between an earlier pause and the newest one.
                if number == pauseCount { state.handle(.writesPaused(at: offset), at: now) }
            }
        }
    }

    private func follow(_ source: ReplicationSource?) {
        self.source = source
        requests.noteTaskOfFirstWorker()
        let usesTLS = configuration.tls.encryptsReplication
        let primary = source.map { SocketAddress(host: $0.ip, port: Int(usesTLS ? $0.tlsPort : $0.port)) }
        roleChangeCount += 1
        node.replication.follow(primary, nodeID: source?.id) { [self] in
            port.tell { [self] _ in
                roleChangeCount -= 1
                // The slot map is published by now. It shows which imports of the former primary this node has won.
                if primary == nil { node.core.post(.perform { $0.worker.node.slotMigrations.endTracking($0) }, to: 0) }
            }
        }
    }

    /// Resolves a host name on another thread, because the resolver may block.
    private func resolve(_ seed: SeedNode) {
        let isStarted = node.lifecycle.start("resolver") { [port] in
            let addresses = Socket.addresses(of: seed.host)
            port.tell { $0.state.handle(.resolved(seed, addresses), at: $0.now) }
        }
        if !isStarted { port.tell { $0.state.handle(.resolved(seed, []), at: $0.now) } }
    }

    // MARK: For requests

    func widenChannelFilter(by filter: ChannelFilter, then ticket: Ticket) {
        filterKeeper.widen(by: filter, then: ticket, &state, at: now)
    }

    func sendBuffer(of link: LinkID) -> (used: Int, allocated: Int) { network.sendBuffer(of: link) }

    var infoText: String {
        let pendingCount = network.hasSecret ? state.membersWithoutSecretCount : 0
        return state.infoText + "cluster_secret_enabled:\(network.hasSecret ? 1 : 0)\r\n"
            + "cluster_secret_pending:\(pendingCount)\r\n"
    }

    /// Returns the text of CLUSTER NODES.
    func nodesText(for view: ClientView) -> String { nodesText.text(of: state, for: view) }
}
