// The scripts that a worker has looked up recently. Finding one of them needs no lock, no hash and no allocation.

internal import ApusCommands
internal import ApusProtocol
internal import ApusScripting

/// Thread: the worker's.
struct RecentScripts {
    private var items: [(naming: Command.ScriptNaming, argument: [UInt8], script: Script)] = []
    /// The version that the registry had when the items were looked up.
    private var version = 0

    private static let capacity = 16

    /// Returns the same as `ScriptRegistry.script`.
    mutating func script(_ argument: Bytes, as naming: Command.ScriptNaming, in registry: ScriptRegistry)
        throws(ScriptError) -> Script
    {
        if version != registry.version { (items, version) = ([], registry.version) }
        for index in items.indices where items[index].argument.count == argument.count && items[index].naming == naming
        {
            if items[index].argument.withBytes({ $0.order(argument) }) == 0 { return items[index].script }
        }
        let script = try registry.script(argument, as: naming)
        guard !script.isNew else { return script }
        if items.count == Self.capacity { items.removeFirst() }
        items.append((naming, naming == .source ? script.program.source : argument.array, script))
        return script
    }
}
