// Defragmentation: moves values closer together, so that empty pages can return to the kernel.
//
// A pass first chooses the chunks to empty (`Evacuation`). Then it iterates over all tables once and moves the blocks
// in such chunks: entries, strings outside them, the parts of collections, and buckets. It works in slices between
// commands, when no caller holds a pointer. A slice invalidates all `Entry` and `Bytes` values that point into the
// keyspace.
//
// Some blocks are not moved, for example: blocks above 16 KiB, which come from jemalloc; the consumers of streams,
// because all their pending messages point to them; the messages that producers have sent; values in the lazy free
// list; and values that a snapshot is copying in parts.

internal import ApusProtocol

/// Counts of the blocks and keys that defragmentation has examined and moved.
public struct DefragmentationTally: Equatable, Sendable {
    /// The number of moved blocks.
    public var hits = 0
    /// The number of blocks that were examined and not moved.
    public var misses = 0
    /// The number of keys for which at least one block was moved in the key's first slice.
    public var keyHits = 0
    public var keyMisses = 0

    public init() {}

    public static func + (one: Self, other: Self) -> Self {
        var sum = one
        sum.hits += other.hits
        sum.misses += other.misses
        sum.keyHits += other.keyHits
        sum.keyMisses += other.keyMisses
        return sum
    }
}

/// A pass and its progress.
struct Defragmentation {
    enum Stage {
        case choosing, walking, ending
    }

    /// A collection that was too large for one slice.
    struct Unfinished {
        let database: Int
        let key: [UInt8]
        var place: EvacuationProgress
    }

    var stage = Stage.choosing
    var evacuation = Evacuation()
    /// The position at which the pass continues: a database, a slot, and the cursor of a scan through its table.
    var database = 0
    var slot = 0
    var cursor: UInt64 = 0
    /// The bucket at which the pass continues in the database's list of volatile hashes.
    var listIndex = 0
    var unfinished: [Unfinished] = []
}

extension Keyspace {
    /// `unused` is the number of wasted bytes in partly filled chunks, which is the most that a pass can free. `used`
    /// is the number of bytes in small blocks, which is the most that a pass has to move.
    public var fragmentation: (unused: Int, used: Int) {
        (memory.unusedChunkBytes - memory.freeChunkBytes, memory.smallBlockBytes)
    }

    public var defragmentationTally: DefragmentationTally {
        let (moved, left) = memory.evacuationCounts
        var tally = defragmentedKeys
        (tally.hits, tally.misses) = (moved, left)
        return tally
    }

    public var isDefragmenting: Bool { defragmentation != nil }

    /// Begins a pass unless one is running.
    public func beginDefragmentation() {
        if defragmentation == nil { defragmentation = Defragmentation() }
    }

    /// Ends the current pass early. No more blocks are moved.
    public func cancelDefragmentation() {
        guard let stage = defragmentation?.stage, stage != .ending else { return }
        // The last stage visits all chunks, and does not need the state of the earlier stages.
        defragmentation = Defragmentation(stage: .ending)
    }

    /// Continues the pass for about `budget` blocks. The caller must not hold an `Entry` across this call.
    ///
    /// - Returns: whether there is more to do.
    public func defragmentSlice(budget: Int) -> Bool {
        guard var pass = defragmentation else { return false }
        defragmentation = nil  // Otherwise Swift would copy the pass at each change.
        var left = budget
        while left > 0 {
            switch pass.stage {
            case .choosing:
                guard pass.evacuation.choose(budget: &left, of: memory) else { continue }
                pass.stage = pass.evacuation.chosenCount > 0 ? .walking : .ending
            case .walking: walk(&pass, budget: &left)
            case .ending: if pass.evacuation.end(budget: &left, of: memory) { return false }
            }
        }
        defragmentation = pass
        return true
    }

    // MARK: Iteration

    private func walk(_ pass: inout Defragmentation, budget: inout Int) {
        if pass.unfinished.isEmpty { walkTable(&pass, &budget) } else { continuePass(&pass, &budget) }
    }

    /// Examines the next chain of the current table, or continues its resize. After the last table, calls `walkList`.
    private func walkTable(_ pass: inout Defragmentation, _ budget: inout Int) {
        let database = pass.database
        charge(database)
        guard let slot = self[database].slotWithKeys(from: pass.slot, includingHidden: true) else {
            return walkList(&pass, &budget)
        }
        if slot != pass.slot { (pass.slot, pass.cursor) = (slot, 0) }
        if self[database][slot].isResizing {
            // The resize is finished first. With two arrays, one step of the scan could cover very many buckets.
            let step = min(budget, 64)
            self[database][slot].moveBuckets(entries: step, in: environment)
            return budget -= step
        }
        if pass.cursor == 0 { self[database][slot].evacuateArrays(in: memory) }
        let table = self[database][slot]  // This copy stays valid: the arrays do not change during the step.
        var unfinished: [Defragmentation.Unfinished] = []
        pass.cursor = table.scan(from: pass.cursor) { chain in
            budget -= 1
            chain.evacuateChain(in: memory)
            chain.prefetchEntries(chain.occupied)
            chain.forEachPosition { place in
                let rest = evacuate(at: place, budget: &budget)
                if let rest { unfinished.append(.init(database: database, key: place.entry.key.array, place: rest)) }
                return true
            }
        }
        pass.unfinished = unfinished
        if pass.cursor == 0 { pass.slot = slot + 1 }
    }

    /// Defragments the database's `volatileCollections`, which comes after its tables. Then advances to the next database.
    private func walkList(_ pass: inout Defragmentation, _ budget: inout Int) {
        if let list = self[pass.database].volatileCollections {
            unsafe memory.evacuate(list.base, byteCount: MemoryLayout<ElementTable.Head>.size) {
                self[pass.database].volatileCollections = unsafe ElementTable(base: $0)
            }
        }
        let list = self[pass.database].volatileCollections
        guard list?.evacuateSlice(from: &pass.listIndex, budget: &budget, memory: memory) ?? true else { return }
        budget -= 1
        (pass.database, pass.slot, pass.cursor, pass.listIndex) = (pass.database + 1, 0, 0, 0)
        if pass.database == totalDatabaseCount { pass.stage = .ending }
    }

    /// Continues with an unfinished collection if it still exists and no snapshot is copying it.
    private func continuePass(_ pass: inout Defragmentation, _ budget: inout Int) {
        var unfinished = pass.unfinished.removeLast()
        let isDone = unfinished.key.withBytes { bytes in
            let key = key(bytes, in: unfinished.database)
            let place = storedPlace(of: key, in: unfinished.database)
            guard let entry = place?.entry, entry.type != .string, !entry.isCold, entry.aggregate.gradualCopy == nil
            else {
                return true
            }
            return entry.aggregate.evacuateSlice(from: &unfinished.place, budget: &budget, in: environment)
        }
        if isDone { budget -= 1 } else { pass.unfinished.append(unfinished) }
    }

    /// Moves the entry at `place` and the value's memory outside it, if their chunks are being defragmented.
    ///
    /// - Returns: the position at which to continue if the budget was spent first. Nil: the entry is done.
    private func evacuate(at place: Table.EntryPosition, budget: inout Int) -> EvacuationProgress? {
        let movedBefore = memory.evacuationCounts.moved
        budget -= 1
        unsafe memory.evacuate(place.entry.base, byteCount: place.entry.byteCount) {
            place.bucket[place.position] = unsafe Entry(base: $0)
        }
        let rest = evacuateValue(of: place.entry, budget: &budget)
        if memory.evacuationCounts.moved > movedBefore {
            defragmentedKeys.keyHits += 1
        } else {
            defragmentedKeys.keyMisses += 1
        }
        return rest
    }

    private func evacuateValue(of entry: Entry, budget: inout Int) -> EvacuationProgress? {
        guard entry.isOutside, !entry.isCold, entry.type != .boxed, entry.payload.gradualCopy == nil else { return nil }
        budget -= 1
        guard entry.type != .string else {
            entry.block.evacuate(in: memory) { entry.block = $0 }
            return nil
        }
        let aggregate = entry.aggregate
        unsafe memory.evacuate(aggregate.base, byteCount: aggregate.headByteCount) {
            entry.aggregate = unsafe Aggregate(aggregate.type, aggregate.encoding, base: $0)
        }
        var place = EvacuationProgress()
        return entry.aggregate.evacuateSlice(from: &place, budget: &budget, in: environment) ? nil : place
    }
}
