// Passes the shared entries from the cluster's thread to the workers, which apply them.

package import ApusCoordination
package import ApusEngine
package import Synchronization

/// Thread: any.
package final class SharedStateStore: Sendable {
    /// The newest table.
    package let table = Mutex(SharedTable())
    /// The losses that the table records. The findings read them here.
    package let dataLosses = Mutex<[DataLoss]>([])
    /// The client whose change of users is under way. It gets its reply even if it has deleted its own user.
    package let caller = Mutex<Int64?>(nil)
    /// Applies `table` on the first worker. It is set before the threads start.
    package let apply = Mutex<(@Sendable (Executor) -> Void)?>(nil)
}
