// Passes the shared entries from the cluster's thread to the workers, which apply them.

internal import ApusCluster
internal import ApusEngine
internal import Synchronization

/// Thread: any.
final class SharedStateStore: Sendable {
    /// The newest table.
    let table = Mutex(SharedTable())
    /// The client whose change of users is under way. It gets its reply even if it has deleted its own user.
    let caller = Mutex<Int64?>(nil)
    /// Applies `table` on the first worker. It is set before the threads start.
    let apply = Mutex<(@Sendable (Executor) -> Void)?>(nil)
}
