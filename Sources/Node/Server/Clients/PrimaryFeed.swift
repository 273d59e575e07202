// The primary whose changes a worker runs. Only the first worker of a replica has a primary.

package import ApusCluster
internal import ApusEngine

/// Thread: the worker's.
package struct PrimaryFeed {
    /// The connection to the primary.
    package private(set) var client: Client?
    /// Whether the primary has asked for this node's offset, and has not got it yet.
    private(set) var owesConfirmation = false
    /// The slot imports that the primary has announced. Some of them may have ended.
    private var imports: [SlotMigration] = []

    mutating func didConnect(_ client: Client) { self.client = client }

    /// Does nothing if a newer connection has replaced `client`.
    mutating func didClose(_ client: Client) { if self.client === client { self.client = nil } }

    package mutating func requestConfirmation() { owesConfirmation = true }
    mutating func didConfirm() { owesConfirmation = false }

    package mutating func addImport(_ migration: SlotMigration) { imports.append(migration) }

    package func hasRunningImport(_ name: NodeID) -> Bool {
        imports.contains { $0.name == name && !$0.current.isFinal }
    }

    /// Replaces the imports by those of a snapshot.
    mutating func replaceImports(with migrations: [SlotMigration]) { imports = migrations }

    mutating func removeEndedImports() { imports.removeAll { $0.current.isFinal } }

    /// Whether this replica could continue at the end of its change log after a restart.
    ///
    /// A command that awaits its reply is in the change log, but has not ended. The append-only file does not tell which
    /// slots are hidden for an import.
    var isResumable: Bool { client?.awaitsReply != true && imports.isEmpty }
}
