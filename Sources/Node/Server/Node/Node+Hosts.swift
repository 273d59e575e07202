// Connects storage and replication with the workers and with the parts above them.

internal import ApusCommands
internal import ApusConfiguration
internal import ApusEngine
internal import ApusProtocol
internal import ApusStorage
internal import ApusSystem

extension Node: StorageHost {
    func writeRefusalDidChange() { replication.updateWriteRefusal() }
    func diskStateDidChange(_ executor: Executor) { executor.worker.diskStateDidChange() }
    func markReceivedPosition(_ executor: Executor) { executor.worker.markReceivedPosition() }
    func replayDidFail(_ executor: Executor) { executor.worker.changeDidFail(of: nil) }
    func recordForMigrations(_ effects: Effects) { slotMigrations.record(effects) }
    func movingKeys(ofSpanning command: Bytes, in database: Int) -> [KeyName] {
        slotMigrations.changes.movingKeys(ofSpanning: command, in: database)
    }
    var slotImports: [String] { slotMigrations.facts }

    func takeWaitingReplicas(_ configuration: Configuration) -> (any SaveFollower)? {
        let receivers = replication.takeReceivers()
        return receivers.isEmpty ? nil : SnapshotDelivery(to: receivers, replication, configuration)
    }

    func makeReplaySession() -> Session { ReplaySession(id: 0, worker: 0, now: Clock.steadyMilliseconds()) }
}

extension Node: ReplicationHost {
    func adopt(_ stream: PrimaryStream, _ executor: Executor) { executor.worker.adopt(stream) }
    func disconnectPrimary(_ executor: Executor) { executor.worker.primaryFeed.client.map(executor.worker.close) }
    func disconnectReplicas() { onAllWorkers { $0.disconnectReplicas() } }
    func dataWereReplaced() { slotMigrations.forgetTracked() }

    func snapshotWasSent(to id: Int64, from offset: Int64, isComplete: Bool, _ executor: Executor) {
        executor.worker.snapshotWasSent(to: id, from: offset, isComplete: isComplete)
    }

    func roleDidChange(isReplica: Bool, _ executor: Executor) {
        host.roleDidChange(isReplica: isReplica)
        applyMemoryLimit(executor.worker.configuration, executor)
        if isReplica { onAllWorkers { worker in worker.clients.all.forEach(worker.executor.endWrite) } }
    }
}
