// Frees what a node holds when it has ended, so that several nodes can come and go in one process.

internal import ApusCommands
internal import ApusKeyspace

extension Executor {
    /// Frees all keys, and drops the messages and conditions, which may refer to the node. No other thread may use the
    /// core any more.
    ///
    /// A partition may hold blocks of another one, so all must be empty before the first is released.
    public func disposeOfCore() {
        withPartitions(core.partitions.all) {
            learnConditions()
            abortSnapshot()
            for keyspace in call.keyspaces {
                keyspace.discardStaged()
                keyspace.flushAll(lazily: false)
                while keyspace.collectGarbage(budget: .max) {}
            }
        }
        core.conditions.change { $0 = Conditions() }
        for inbox in core.inboxes {
            var mail: [Message] = []
            inbox.takeAll(swapping: &mail)
        }
    }
}
