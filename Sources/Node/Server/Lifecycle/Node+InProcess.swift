// Facts about commands, for code that runs in the node's own process.

internal import ApusCommands
internal import ApusEngine

extension Node {
    /// Returns the declared name of the command that clients call `name`, and whether it may wait for other clients.
    package func command(named name: String) -> (name: String, mayBlock: Bool)? {
        core.table.named[name.lowercased()].map { ($0.name, $0.flags.contains(.blocking) || $0.name.hasPrefix("wait")) }
    }
}
