// Returns the threads, descriptors and memory of a node that has ended. The executable exits instead.

internal import ApusEngine
internal import ApusStorage
internal import ApusSystem

extension Node {
    /// Joins the threads, closes all connections, and frees the keys. A node that has not ended yet ends without saving.
    ///
    /// The rest is freed with the last reference to the node. Thread: none of the node's.
    package func dispose() {
        lifecycle.end()
        listeners.close()
        busListeners?.close()
        lifecycle.join()
        for worker in workers { worker.closeEverything() }
        for worker in workers { worker.handleMessages() }
        migrationThread.dispose()
        replication.dispose()
        storage.appendOnlyFile.dispose()
        storage.confirmationWaits.removeAll()
        workers[0].executor.disposeOfCore()
        var requests: [ClusterRequest] = []
        cluster?.mailbox.takeAll(swapping: &requests)
        nodesFile = nil
    }
}
