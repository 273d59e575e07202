// The fibers and Lua interpreters of one worker's scripts across shards.

internal import ApusCluster
internal import ApusEngine
internal import ApusScripting

/// A client has at most one fiber, which needs a few pages. Only a script with its turn in `queue` has an interpreter.
///
/// Thread: the worker's.
struct ScriptPool {
    private static let trimmingTickCount = 50

    let queue = ScriptQueue()
    /// The number of scripts that wait for an overdue answer of each node.
    var stallCounts: [NodeID: Int] = [:]
    /// The memory of the interpreters that no script uses.
    private(set) var idleByteCount = 0
    private var fibers = IdleList<Fiber>()
    private var interpreters = IdleList<ScriptInterpreter>()
    private var tickCount = 0

    /// Returns nil if the system refuses the memory.
    mutating func takeFiber() -> Fiber? { fibers.take() ?? Fiber() }

    mutating func giveBack(_ fiber: Fiber) { fibers.add(fiber) }

    mutating func takeInterpreter(_ shard: ShardAccess) -> ScriptInterpreter {
        let share = shard.memoryByteLimit > 0 ? shard.memoryByteLimit / 8 / shard.workerCount : .max
        queue.byteLimit = min(max(share, 8 << 20), 64 << 20)
        guard let interpreter = interpreters.take() else { return ScriptInterpreter(shard) }
        idleByteCount -= interpreter.usedBytes
        assert(idleByteCount >= 0)
        return interpreter
    }

    mutating func giveBack(_ interpreter: ScriptInterpreter) {
        // Lua keeps some megabytes of garbage.
        while idleByteCount > queue.byteLimit / 2, let other = interpreters.take() { idleByteCount -= other.usedBytes }
        interpreters.add(interpreter)
        idleByteCount += interpreter.usedBytes
    }

    /// Frees those that were not needed for some seconds. Called about ten times per second.
    mutating func tick() {
        tickCount += 1
        guard tickCount.isMultiple(of: Self.trimmingTickCount) else { return }
        fibers.trim()
        interpreters.trim()
        idleByteCount = interpreters.items.reduce(0) { $0 + $1.usedBytes }
    }
}

/// Gives out the item that was used last, and always keeps that one. So one client sees one set of a library's variables.
private struct IdleList<Item> {
    private(set) var items: [Item] = []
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
