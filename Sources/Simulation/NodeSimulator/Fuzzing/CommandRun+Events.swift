// The events between random calls: time passes, workers do their periodic work, threads end, clients leave, settings
// and slots change.

internal import ApusCluster
internal import ApusColdValues
internal import ApusCommands
internal import ApusConfiguration
internal import ApusEngine
internal import ApusKeyspace
internal import ApusPersistence

extension CommandRun {
    func causeEvent() {
        switch calls.number(below: 100) {
        case 0..<25: advance(milliseconds: calls.choice([1, 1, 1, 5, 50, 1000, 100_000, 86_400_000]))
        case 25..<70: doPeriodicWork(of: calls.choice(node.executors))
        case 70..<90: node.runThread()
        case 90..<95: replace(calls.number(below: clients.count))
        case 95..<96: configure()
        case 96..<97: beginPause()
        default: if isCluster { setSlotState(calls.choice([.served, .served, .served] + SlotState.allCases)) }
        }
    }

    // MARK: Time

    func advance(milliseconds: Int64) {
        node.advance(milliseconds: milliseconds)
        copy?.node.advance(milliseconds: milliseconds)
        if let pause = node.core.conditions.current.pauses[.client], pause.end <= node.now { setPause(nil) }
    }

    private func beginPause() {
        setPause(Pause(mode: calls.happens(oneIn: 2) ? .write : .all, end: node.now + 2))
    }

    /// Begins or ends a pause as CLIENT PAUSE does.
    func setPause(_ pause: Pause?) {
        node.executors[0].withPartitions(node.core.partitions.all) {
            node.core.conditions.change { $0.pauses[.client] = pause }
            for keyspace in node.executors[0].call.keyspaces { keyspace.lazyExpiry = pause == nil ? .remove : .hide }
        }
    }

    // MARK: Periodic work

    /// Does a slice of one kind of work on one partition, as workers do between commands.
    private func doPeriodicWork(of executor: Executor) {
        let partition = calls.number(below: node.core.partitions.count)
        let work = calls.number(below: 12)
        _ = executor.tryWithPartitions(.only(partition)) {
            let keyspace = executor.call.keyspace(ofSlot: partition)
            switch work {
            case 0, 1: _ = keyspace.expireSlice(budget: 16)
            case 2, 3: _ = keyspace.expireFieldsSlice(budget: 16)
            case 4: _ = keyspace.rehashSlice(budget: 100)
            case 5: _ = keyspace.collectGarbage(budget: 100)
            case 6: _ = keyspace.collectReturnedBlocks(atMost: 100)
            case 7: _ = keyspace.releaseMemory(budget: 1)
            case 8: if !keyspace.isDefragmenting { keyspace.beginDefragmentation() }
            case 9, 10: if keyspace.isDefragmenting { _ = keyspace.defragmentSlice(budget: 100) }
            default: break
            }
        }
        if work == 11 {
            executor.removeEndedRegistrations()
            if cold != nil { executor.cooler.tick() }
            _ = executor.evictor.reclaimInIdleTime()
            node.core.forEachIdleWorkspace { _ = $0.collectReturnedBlocks(atMost: 100) }
        }
    }

    /// Lets the threads of the tier take some steps, late and with faults.
    func runDisk() {
        guard let (storage, disk) = cold, let disk else { return }
        // A failed read of a worker would end the process, so the faults last only for these steps.
        defer { disk.fault = nil }
        disk.fault = calls.happens(oneIn: 50) ? calls.choice([.failsReads, .flipsBit]) : nil
        while !calls.happens(oneIn: 8), storage.fetchNext() {}
        guard calls.happens(oneIn: 8) else { return }
        disk.fault = calls.happens(oneIn: 20) ? calls.choice([.failsReads, .failsWrites, .isFull]) : nil
        storage.tick()
        _ = storage.work()
    }

    // MARK: Settings

    /// Chooses new settings, among them the sizes at which values change their encoding.
    func configure() {
        var random = calls.random
        func choice<Value>(_ values: Value...) -> Value { values.randomElement(using: &random) ?? values[0] }
        func set(_ configuration: inout Configuration) {
            configuration.protoMaxBulkLength = choice(1 << 17, 1 << 17, 1 << 20)
            configuration.clientOutputBufferLimits[.normal].hardBytes = choice(8 << 20, 8 << 20, 1 << 16)
            configuration.hashMaxListpackEntries = choice(0, 2, 128, 512)
            configuration.hashMaxListpackValue = choice(0, 64, 1000)
            configuration.listMaxListpackSize = choice(-5, -2, -1, 1, 3, 128)
            configuration.listCompressDepth = choice(0, 0, 1, 2)
            configuration.setMaxIntsetEntries = choice(0, 8, 512)
            configuration.setMaxListpackEntries = choice(0, 4, 128)
            configuration.zsetMaxListpackEntries = choice(0, 4, 128)
            configuration.zsetMaxListpackValue = choice(0, 64)
            configuration.streamNodeMaxEntries = choice(0, 1, 5, 100)
            configuration.streamNodeMaxBytes = choice(0, 100, 4096)
            configuration.hllSparseMaxBytes = choice(0, 100, 3000)
            configuration.streamIdmpMaxSize = choice(1, 3, 100)
            configuration.freesDeletedLazily = choice(true, false)
            configuration.freesReplacedLazily = choice(true, false)
            configuration.freesExpiredLazily = choice(true, false)
            configuration.isActiveDefragmentationOn = true
            if let cold {
                configuration.cold.compresses = cold.disk == nil || choice(true, false)
                configuration.cold.freezesAtOnce = true
            }
            configuration.slowlogLogSlowerThanMicroseconds = choice(-1, 0, 10_000)
            configuration.latencyMonitorThresholdMilliseconds = choice(0, 1)
            configuration.maxMemoryPolicy = choice(.noEviction, .allKeysLRU, .volatileLFU, .allKeysLRM, .volatileTTL)
            configuration.maxMemory = choice(0, 0, 1 << 20, 8 << 20)
            // Tenacity 100 removes the time limit of eviction, which would make runs nondeterministic.
            configuration.maxMemoryEvictionTenacity = 100
        }
        var configuration = Configuration()
        set(&configuration)
        node.configure { $0 = configuration }
        calls.random = random
        // The copy gets the same encoding thresholds, because clients can see some encodings: in a listpack, the score
        // −0 becomes 0. Its size limits are lifted, so that it accepts all changes.
        configuration.maxMemory = 0
        configuration.protoMaxBulkLength = 1 << 30
        configuration.clientOutputBufferLimits = OutputBufferLimits()
        copy?.node.configure { $0 = configuration }
        for executor in node.executors {
            executor.slotMeter.setSlotStatistics(isOn: isCluster && calls.happens(oneIn: 2))
        }
    }

    // MARK: The cluster

    /// Publishes a slot map as the cluster thread does, and deletes the keys of a lost slot.
    func setSlotState(_ state: SlotState) {
        guard let map = slotMaps[state] else { return }
        node.core.conditions.change { $0.slotMap = map }
        let slot = node.core.partitions.key(of: SlotState.prefix).slot
        if state == .lost {
            node.executors[0].withPartitions(node.core.partitions.all) {
                node.executors[0].flush(slot: slot, lazily: calls.happens(oneIn: 2))
            }
        }
        for executor in node.executors { executor.learnConditions() }
        for client in clients where client.session.waitsForKeys {
            node.executors[client.session.worker].redirectWait(of: client.session)
        }
        for client in clients where calls.happens(oneIn: 4) { client.session.obstacles.insert(.asking) }
    }

    // MARK: Payloads

    /// Remembers the value of a random key for calls of RESTORE.
    func learnPayload(of keyspace: Keyspace, _ database: Int) {
        guard let entry = keyspace.randomKey(in: database) else { return }
        let compresses = calls.happens(oneIn: 2)
        calls.payloads.learn(
            keyspace.withValue(of: entry) { DumpPayload.encode($0, in: keyspace, compressing: compresses) }
        )
    }
}
