// The line between a node and the program that runs it. A node changes nothing that belongs to the whole process.

package import ApusConfiguration

/// The functions that a node needs from its program: the executable, or the library in another program.
///
/// Thread: any. The node may hold locks during a call.
package protocol NodeHost: Sendable {
    /// The service manager that gets reports; never `auto`.
    var supervision: Supervision { get }
    /// The bytes that the node has from the allocator; nil if they cannot be told from those of other code.
    var heapByteCount: Int? { get }
    /// The folder that `enterDirectory` has returned last; nil if it is not known.
    var directory: String? { get }

    /// Makes `path` the folder of the node, and returns its absolute path.
    func enterDirectory(_ path: String) throws(Refusal) -> String
    /// Tries to allow `count` open files.
    func raiseFileLimit(to count: Int)
    /// Applies a directive that CONFIG SET is about to change, if it concerns the process.
    func apply(_ directive: String, of configuration: Configuration) throws(Refusal)
    /// Returns a line for the log if this host ignores the directive.
    func warning(about directive: String) -> String?

    func configurationDidChange(_ configuration: Configuration)
    func roleDidChange(isReplica: Bool)
    /// Called on the thread of the worker.
    func workerDidStart(_ pulse: Pulse)
    /// The node has loaded its data.
    func nodeIsReady()
    /// Called once. The host exits, or it calls `Node.dispose` on a thread of its own.
    ///
    /// - Parameter failure: why the node cannot go on, which the log has already; nil after a shutdown.
    func nodeDidEnd(failure: String?)
}
