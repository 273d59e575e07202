// Periodic work of a worker. At each tick, it maintains its share of the partitions, and checks timeouts and memory.
// The first worker also starts saves and does the periodic work of replication. In idle turns a worker continues with
// unfinished work. Maintenance locks one partition at a time, for a short slice of work.

internal import ApusArchiver
internal import ApusColdValues
internal import ApusCommands
package import ApusConfiguration
internal import ApusEngine
internal import ApusGateway
internal import ApusKeyspace
internal import ApusProtocol
internal import ApusStorage
internal import ApusSystem
internal import ApusTransactions
internal import Synchronization

/// The state of a worker's housekeeping.
package struct Housekeeping {
    /// The partitions that this worker maintains.
    let partitions: [Int]
    /// Partitions with unfinished work.
    var unfinished = PartitionSet.none
    /// Whether partitions of long commands have memory to free.
    var areWorkspacesUnfinished = false
    var nextTick: Int64 = 0
    /// When the next work is due, in steady milliseconds.
    var nextTime: Int64 = 0
    package var defragmenter = Defragmenter()
    var defragmenting = PartitionSet.none
    /// The partitions of `defragmenting` whose pass has not begun.
    var awaitingDefragmentation = PartitionSet.none
    /// The second of the last check for idle clients.
    var lastSecond: Int64 = 0
    /// Whether this second's measurement of the memory is still missing, because a partition was busy.
    fileprivate var isMeasurementDue = false
    /// Until this time, the memory of the process is not measured.
    fileprivate var busFloodEnd: Int64 = 0
    var snapshotPace = SnapshotPace()
    var largeKeys = LargeKeySearch()
    var slowReaders = SlowReaderWatch()
    /// When the present turn began, in steady microseconds.
    var turnStart: Int64 = 0
    /// The processor's counter at that time.
    var turnStartTicks: UInt64 = 0

    init(worker: Int, of core: Core) {
        partitions = Array(stride(from: worker, to: core.partitions.count, by: core.workerCount))
    }
}

extension Worker {
    /// Does the work that is due.
    func doPeriodicWork() {
        if executor.now >= housekeeping.nextTick { tick() }
        housekeeping.nextTime = min(housekeeping.nextTick, defragment())
    }

    private func tick() {
        let configuration = configuration  // Otherwise, each call below would make a copy of its own.
        housekeeping.nextTick = executor.now + Int64(1000 / max(1, configuration.hz))
        guard !node.areTicksPaused.load(ordering: .relaxed) else { return }
        if acceptor.takeRetry() { node.listeners.tokens.forEach { acceptClients(from: $0) } }
        executor.reply.clear(keeping: 64 << 10)  // A buffer that large replies have grown counts towards `maxmemory`.
        executor.maintainer.runWorkOfTick()
        checkHeldReplies()
        executor.endAbandonedWaits()
        gateway?.tick()
        if !sparePlaces.isEmpty { clearSparePlaces() }
        if isDrainingGateway { continueGatewayDrain() }
        executor.writableReplica.expireLocalKeys()
        executor.sweepScripts()
        if executor.settings.hasColdValues { executor.cooler.tick() }
        if index == 0 {
            // The pause outlasts the next tick, which may be late.
            node.storage.appendOnlyFile.slowDownWrites(until: housekeeping.nextTick + 50, executor)
            executor.endDuePauses()
            node.retryShutdownIfDue(executor)
            if core.isClusterEnabled {
                tendTransactions()
                node.placement.tend(node, executor)
            }
            core.keyAges.endIfIdle(executor)
            executor.resumeRetries()
            for state in core.featureStates { state.tick(executor.call) }
            core.memory.noteKeys()
            if core.memory.mayHaveImports { node.slotMigrations.publishImportsWithKeys() }
            node.encryption.credentials.reloadIfDue(configuration.tls, node.lifecycle, log: node.log)
            maintainWorkspaces()
            node.storage.confirmationWaits.answer(now: executor.now)
            if !node.storage.isLoading {
                // The append-only file comes first, because it records nothing while it has no base.
                node.storage.appendOnlyFile.rewriteIfDue(configuration, now: executor.now)
                node.storage.saver.saveIfDue(configuration, now: executor.now)
                node.replication.tick(executor, configuration)
                node.archiver.adopt(configuration, executor)
                tendStandby()
                core.lastChangeTime(at: Clock.unixMilliseconds())
            }
        }
        // A worker with few partitions does more slices for each. It has none if there are more workers than partitions.
        let due = housekeeping.partitions.filter(executor.maintainer.needsMaintenance)
        for _ in 0..<max(2, 8 / max(1, housekeeping.partitions.count)) { due.forEach { maintain($0) } }
        // During a flood, the cluster's thread has messages that neither its mailbox nor its links count.
        if index == 0, busByteCount >= 128 << 10 { housekeeping.busFloodEnd = executor.now + 1000 }
        watchSymptoms(isNewSecond: executor.now / 1000 != housekeeping.lastSecond)
        if executor.now / 1000 != housekeeping.lastSecond {
            housekeeping.lastSecond = executor.now / 1000
            closeIdleClients()
            clients.renewBufferPeaks()
            if !replicaFeeds.isEmpty { checkReplicas() }
            confirmToPrimary()
            checkImports()
            housekeeping.isMeasurementDue = index == 0
            executor.maintainer.noteIdleMemory(of: housekeeping.partitions)
            decideDefragmentation()
        }
        if housekeeping.isMeasurementDue { measureMemory() }
        checkClientMemory()
        updateCensus()
        traffic.updateRates(
            commandCount: executor.statistics.total(in: .node),
            share: executor.statistics.total(in: .share),
            at: executor.now
        )
    }

    // MARK: Partitions

    /// Does a slice of each kind of work on a partition, and notes whether more is left.
    ///
    /// - Returns: false if the partition was busy.
    @discardableResult
    private func maintain(_ partition: Int) -> Bool {
        let (tolerance, resizes) = (11 - configuration.activeExpireEffort, configuration.isActiveRehashingOn)
        let result = executor.maintainer.maintain(partition, tolerating: tolerance, resizesTables: resizes)
        if result == .done {
            housekeeping.unfinished.remove(partition)
        } else {
            housekeeping.unfinished.insert(partition)
        }
        return result != .busy
    }

    /// Does unfinished work in an idle turn. Returns whether more can be done at once.
    func doIdleWork() -> Bool {
        let canContinue = !housekeeping.unfinished.isEmpty && continueMaintenance()
        let isShort =
            executor.settings.hasColdValues && coolValues() || executor.evictor.reclaimInIdleTime()
            || executor.settings.limitsDatabases && executor.databaseLimiter.reclaimInIdleTime()
        if housekeeping.areWorkspacesUnfinished { maintainWorkspaces() }
        return isShort || housekeeping.areWorkspacesUnfinished || canContinue
    }

    /// Returns whether more can be done at once.
    private func coolValues() -> Bool {
        let outcome = executor.cooler.makeRoom()
        // No message reports when the disk is ready.
        if outcome == .waiting { housekeeping.nextTime = min(housekeeping.nextTime, executor.now + 1) }
        return outcome == .working
    }

    /// Returns whether more can be done at once.
    ///
    /// Maintenance may take as long as the turn before it. So it keeps up with commands that cause a lot of it, and
    /// hardly delays short ones.
    private func continueMaintenance() -> Bool {
        let start = Clock.steadyMicroseconds()
        let time = start..<start + min(10_000, max(0, start - housekeeping.turnStart))
        var hasWorked = false
        repeat {
            hasWorked = false
            for partition in housekeeping.partitions
            where housekeeping.unfinished.contains(partition) && maintain(partition) {
                hasWorked = true
                guard time.contains(Clock.steadyMicroseconds()) else { return !housekeeping.unfinished.isEmpty }
            }
        } while hasWorked
        // The other partitions are locked. No message reports when they are free.
        if !housekeeping.unfinished.isEmpty { housekeeping.nextTime = min(housekeeping.nextTime, executor.now + 1) }
        return false
    }

    /// Copies a slice of the running snapshot. Returns whether more can be copied at once.
    func continueSnapshot() -> Bool {
        let (received, start, now) = (counters.receivedBytes, housekeeping.turnStart, Clock.steadyMicroseconds())
        let budget = housekeeping.snapshotPace.nextBudget(received: received, turnStart: start, now: now)
        return executor.continueSnapshot(of: housekeeping.partitions, budget: budget)
    }

    private func maintainWorkspaces() {
        housekeeping.areWorkspacesUnfinished = executor.maintainer.maintainWorkspaces()
    }

    // MARK: Clients

    /// The end of a connection arrives only after its unread requests. The sockets of a client that has left hold at
    /// most
    /// a few megabytes, so reading these shows whether the client of a waiting command is still there.
    private func readAheadIfWaiting(_ client: Client) {
        switch client.suspension {
        case .forwarded, .postponed(.lock), .postponed(.pause): break
        default: return
        }
        guard !client.isClosed, !client.isPeerClosed, !client.isRemote, !client.sendsChanges,
            executor.now - client.lastInteraction >= 500
        else { return }
        while client.input.count < min(8 << 20, executor.settings.queryBufferByteCount / 2) {
            let count = unsafe client.input.fill(atMost: 64 << 10) { unsafe client.receive(into: $0, capacity: $1) }
            guard count > 0 else { break }
            client.receivedByteCount &+= Int64(count)
            traffic.noteRead(byteCount: count)
        }
        noteMemory(of: client)
    }

    private func closeIdleClients() {
        let limit = configuration.timeoutSeconds
        updateCensus()
        for client in limit > 0 ? Array(clients.all) : census.clientsWithBuffers {
            if client.hasOutput { checkOutputLimit(client) }
            if client.isReadable { readAheadIfWaiting(client) }
            guard limit > 0, !client.isClosed, !client.isMonitor, !client.isReplica, !client.sendsChanges,
                !client.isSubscriber, client.suspension == nil, client.peer != .inProcess, client.remote == nil,
                (executor.now - client.lastInteraction) / 1000 > Int64(limit)
            else { continue }
            node.log.verbose("Closing idle client")
            close(client)
        }
    }

    // MARK: Memory

    /// Measures the memory that neither partitions nor clients have counted. This is the base overhead of the process.
    ///
    /// Changes that wait for replicas or for the append-only file do not count. Each eviction adds such a change, so
    /// counting them would cause more evictions. The memory of other queues is only known roughly, so the last result
    /// stays while they are long.
    private func measureMemory() {
        let (log, file) = (node.storage.changeLog.memory, node.storage.appendOnlyFile.bufferedByteCount)
        var counted = core.memory.coldOverhead + core.memory.clientBytes + log.backlog + log.slowReplicas + file
        counted += node.coldStorage.bufferBytes
        for worker in node.workers { counted += worker.budgetedByteCount.load(ordering: .relaxed) }
        for partition in 0..<core.partitions.count {
            let isFree = executor.tryWithPartitions(.only(partition)) {
                let keyspace = executor.call.keyspace(ofSlot: partition)
                counted += keyspace.usedBytes - keyspace.mappedBytes
            }
            // The base is a difference, so it needs all figures from the same moment. The next tick tries again.
            guard isFree else { return }
        }
        housekeeping.isMeasurementDue = false
        // The buffers of a loading are freed before keys may be evicted again.
        guard !node.storage.isLoading, !node.storage.isStaging else { return }
        let isQuiet =
            queuedByteCount < 1 << 20 && !node.isServingVisitors.load(ordering: .relaxed)
            && !node.coldStorage.isTraining
        // The buffers of a move must evict no keys, on either node.
        let isMoving = core.conditions.current.keysInTransit > 0 || node.slotMigrations.isAnyRunning
        if isQuiet, !isMoving, executor.now >= housekeeping.busFloodEnd, let heap = node.host.heapByteCount {
            core.memory.noteBase(max(0, heap - counted))
        }
        if core.memory.room >= 0 { core.memory.noteExceeded(false, at: Clock.monotonicNanoseconds()) }
    }

    private var busByteCount: Int { node.cluster.map { $0.unsentByteCount + $0.mailbox.byteCount } ?? 0 }

    /// The bytes on their way to workers, to other nodes and to the disk.
    private var queuedByteCount: Int {
        let disk = core.snapshotByteCount + node.storage.appendOnlyFile.unwrittenByteCount
        let gateway = node.workers.reduce(0) { $0 + $1.gatewayByteCount.load(ordering: .relaxed) }
        let uncommitted = core.transactions.tentativeByteCount + core.messageGate.byteCount
        return core.inboxes.reduce(busByteCount + disk + gateway + uncommitted) {
            $0 + $1.byteCount
        }
    }

    // MARK: Defragmentation

    /// Starts a defragmentation pass if enough memory is lost.
    private func decideDefragmentation() {
        guard housekeeping.defragmenter.policy.isOn else { return }
        var (unused, used) = (0, 0)
        for partition in housekeeping.partitions {
            _ = executor.tryWithPartitions(.only(partition)) {
                let fragmentation = executor.call.keyspace(ofSlot: partition).fragmentation
                (unused, used) = (unused + fragmentation.unused, used + fragmentation.used)
            }
        }
        guard housekeeping.defragmenter.decide(unused: unused, used: used, at: Clock.monotonicNanoseconds()) else {
            return
        }
        for partition in housekeeping.partitions { housekeeping.defragmenting.insert(partition) }
        housekeeping.awaitingDefragmentation = housekeeping.defragmenting
    }

    /// Does a slice of a partition's pass. The first one only begins the pass.
    private func defragment(_ partition: Int) -> MaintenanceResult {
        guard housekeeping.awaitingDefragmentation.contains(partition) else {
            return executor.maintainer.defragment(partition)
        }
        let isFree = executor.tryWithPartitions(.only(partition)) {
            executor.call.keyspace(ofSlot: partition).beginDefragmentation()
            housekeeping.awaitingDefragmentation.remove(partition)
        }
        return isFree ? .unfinished : .busy
    }

    /// Does a slice of the defragmentation pass if one is due.
    ///
    /// - Returns: the time of the next call, in steady milliseconds.
    private func defragment() -> Int64 {
        guard !housekeeping.defragmenting.isEmpty else { return .max }
        let start = Clock.monotonicNanoseconds()
        if housekeeping.defragmenter.maySpend(at: start) {
            let limit = max(1, housekeeping.defragmenter.policy.sliceNanoseconds)
            var now = start
            while now - start < limit, let partition = housekeeping.defragmenting.first {
                let result = defragment(partition)
                if result == .done { housekeeping.defragmenting.remove(partition) }
                now = Clock.monotonicNanoseconds()
                if result == .busy { break }
            }
            housekeeping.defragmenter.noteSpent(now - start)
            executor.logger.noteStall("active-defrag-cycle", microseconds: (now - start) / 1000)
            guard !housekeeping.defragmenting.isEmpty else {
                endDefragmentation(at: now)
                return .max
            }
        }
        return executor.now + (housekeeping.defragmenter.pause + 999_999) / 1_000_000
    }

    private func endDefragmentation(at now: Int64) {
        var unused = 0
        for partition in housekeeping.partitions {
            _ = executor.tryWithPartitions(.only(partition)) {
                unused += executor.call.keyspace(ofSlot: partition).fragmentation.unused
            }
        }
        housekeeping.defragmenter.passEnded(unused: unused, at: now)
    }

    // MARK: Configuration

    /// Adopts another configuration.
    package func configurationDidChange(_ new: consuming Configuration) {
        let permission = configuration.debugCommandPermission
        // A call that gets the stored property would copy it.
        executor.settings = ExecutionSettings(new, core.ticks)
        if node.coldStorage.isInUse { executor.cooler.adopt(node.coldStorage) }
        executor.readingRules = node.storage.readingRules(new)
        housekeeping.defragmenter.policy = DefragmentationPolicy(new, workerCount: core.workerCount)
        replyGate.adopt(new)
        requests.adopt(new)
        swap(&configuration, &new)  // An assignment would copy `new`.
        executor.slotMeter.setSlotStatistics(isOn: core.isClusterEnabled && configuration.areSlotStatisticsOn)
        gateway?.settings = configuration.gateway
        if configuration.debugCommandPermission != permission {
            for client in clients.all {
                client.isDebugger = configuration.debugCommandPermission.allows(isLocal: client.isLocal)
            }
        }
        checkClientMemory()
    }
}
