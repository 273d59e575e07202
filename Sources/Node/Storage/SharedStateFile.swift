// The file beside nodes.conf in which a node keeps the entries of CLUSTER EVERYWHERE.

package import ApusConfiguration
package import ApusCoordination
package import ApusSystem
internal import Glibc
internal import Synchronization

package final class SharedStateFile: Sendable {
    private let encoder = Mutex(SharedTableEncoder())
    private let nodesPath: String
    var path: String { nodesPath + ".shared" }

    package init(_ configuration: Configuration) { nodesPath = configuration.clusterConfigFile }

    /// Returns the saved table. A node without nodes.conf is new, and must not bring old entries into its cluster.
    package func load() throws(Refusal) -> SharedTable {
        guard Files.size(nodesPath) > 0 else { return SharedTable() }
        guard let bytes = Files.read(path) else {
            guard errno == ENOENT else { throw Refusal("Cannot read \(path): \(SystemError(path).reason)") }
            return SharedTable()
        }
        guard let table = SharedTable(file: bytes) else {
            throw Refusal(
                "\(path) is damaged, or is from a newer version. If you delete it, this node starts without the shared "
                    + "settings, users and functions, and gets them from the other members."
            )
        }
        return table
    }

    /// A new node calls this before it saves its first nodes.conf.
    package func remove() { Files.remove(path) }

    /// Only the owner may read the file, because it has the hashes of passwords.
    package func save(_ table: SharedTable) throws(SystemError) {
        guard !table.isEmpty else { return Files.remove(path) }
        try Files.replace(path, with: encoder.withLock { $0.file(of: table) }, mode: 0o600)
    }
}
