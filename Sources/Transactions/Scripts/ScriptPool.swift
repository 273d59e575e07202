// The fibers and Lua interpreters of one worker's scripts across shards.

internal import ApusEngine
internal import ApusScripting

/// Thread: the worker's.
struct ScriptPool {
    /// Further attempts wait for a fiber, and hold no lock meanwhile.
    private static let fiberLimit = 256
    private static let trimmingTickCount = 50

    private var fibers = IdleList<Fiber>()
    private var interpreters = IdleList<ScriptInterpreter>()
    private var usedFiberCount = 0
    private var tickCount = 0

    mutating func takeFiber() -> Fiber? {
        guard usedFiberCount < Self.fiberLimit, let fiber = fibers.take() ?? Fiber() else { return nil }
        usedFiberCount += 1
        return fiber
    }

    mutating func giveBack(_ fiber: Fiber) {
        usedFiberCount -= 1
        fibers.add(fiber)
    }

    mutating func takeInterpreter(_ shard: ShardAccess) -> ScriptInterpreter {
        interpreters.take() ?? ScriptInterpreter(shard)
    }

    mutating func giveBack(_ interpreter: ScriptInterpreter) { interpreters.add(interpreter) }

    /// Frees those that were not needed for some seconds. Called about ten times per second.
    mutating func tick() {
        tickCount += 1
        guard tickCount.isMultiple(of: Self.trimmingTickCount) else { return }
        fibers.trim()
        interpreters.trim()
    }
}

/// Gives out the item that was used last, and always keeps that one. So one client sees one set of a library's variables.
private struct IdleList<Item> {
    private var items: [Item] = []
    private var unusedCount = 0

    mutating func add(_ item: Item) { items.append(item) }

    mutating func take() -> Item? {
        defer { unusedCount = min(unusedCount, items.count) }
        return items.popLast()
    }

    mutating func trim() {
        items.removeFirst(unusedCount)
        unusedCount = max(0, items.count - 1)
    }
}
