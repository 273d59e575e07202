// Posts messages to workers, and wakes them when the partitions are unlocked.

extension Executor {

    /// Posts a message. Its receiver is woken when the partitions are unlocked.
    func post(_ message: Message, to worker: Int) {
        core.post(message, to: worker, quietly: true)
        if worker != index { notices.noteMessage(to: worker) }
        if core.inboxes[worker].isCrowded { workerObstacles.setCongested(true) }
    }

    func wakeOthers() {
        if notices.mustWakeReaders { wakeReaders() }
        guard notices.hasReceivers else { return }
        for worker in notices.takeReceivers() { core.inboxes[worker].wakeIfAsleep() }
    }

    /// Wakes the workers that send the recorded changes to replicas.
    public func wakeReaders() {
        notices.didWakeReaders()
        core.wake(workers: recorder?.readingWorkers ?? 0)
    }
}
