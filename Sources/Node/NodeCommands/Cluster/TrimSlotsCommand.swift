// TRIMSLOTS, which a primary of Redis 8.4 sends to its replicas after it has given slots to another node.

internal import ApusCluster
internal import ApusCommands
internal import ApusEngine
internal import ApusKeyspace
internal import ApusProtocol

enum TrimSlotsCommand {
    static let all = [trimSlots]

    static let trimSlots = Command(
        "trimslots",
        "Deletes the keys of slots that this node does not serve.",
        arity: .atLeast(5),
        flags: .write,
        traits: .usesAllDatabases,
        group: .server,
        since: "8.4.0",
        complexity: "O(N) where N is the number of keys in the slots",
        categories: ["keyspace", "dangerous"],
        scope: .allValues,
        syntax: "RANGES ranges{<numranges:integer> slots{<startslot:integer> <endslot:integer>}...}"
    ) { call throws(CommandError) in
        try call.requireCluster()
        guard call.arguments[1].isWord("RANGES") else { throw .text("ERR missing ranges argument") }
        let rangeCount = try call.integer(2)
        guard (1...Int64(slotCount)).contains(rangeCount), call.arguments.count == 3 + 2 * Int(rangeCount) else {
            throw .text("ERR invalid number of ranges")
        }
        var slots = SlotSet()
        let invalid = CommandError.text("ERR Invalid or out of range slot")
        for index in stride(from: 3, to: call.arguments.count, by: 2) {
            let first = try call.integer(index, in: 0...Int64(slotCount - 1), orThrow: invalid, otherwise: invalid)
            let last = try call.integer(index + 1, in: 0...Int64(slotCount - 1), orThrow: invalid, otherwise: invalid)
            guard first <= last else {
                return call.reply.error("ERR start slot number \(first) is greater than end slot number \(last)")
            }
            for slot in first...last {
                guard !slots.contains(slot) else {
                    return call.reply.error("ERR Slot \(slot) specified multiple times")
                }
                // The primary's command may arrive before the news of the slot's owner.
                guard call.executor.isReplaying || call.executor.slotMap?.holds(slot) != true else {
                    return call.reply.error("ERR the slot \(slot) is served by this node")
                }
                slots.insert(slot)
            }
        }
        let isLazy = call.keyspace.lazyFreeing.contains(.flush)
        // The hidden keys of an atomic import belong to that import.
        for slot in 0..<slotCount where slots.contains(slot) && !call.keyspace(ofSlot: slot).isHidden(slot) {
            if call.executor.flush(slot: slot, lazily: isLazy) > 0 { call.noteChange() }
        }
        call.reply.ok()
    }
}
