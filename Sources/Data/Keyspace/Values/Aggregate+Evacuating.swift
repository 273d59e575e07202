// Moves the blocks of a collection out of chunks that are being defragmented, a few at a time.

/// The position in a collection at which defragmentation continues. Each structure defines what the fields mean. The
/// collection may shrink between slices, so a position may be past its end.
struct EvacuationProgress {
    /// In a stream: the blocks, the groups, and then each group. In a sorted set: the members, and then the buckets.
    var part = 0
    /// The number of a tree in a stream's group.
    var tree = 0
    var index = 0
}

extension Aggregate {
    /// The requested size of the block that the entry points to.
    var headByteCount: Int {
        switch encoding {
        case .listpack: return unsafe Listpack(base: base).byteCount
        case .integerSet: return unsafe IntegerSet(base: base).byteCount
        case .hashTable: return MemoryLayout<ElementTable.Head>.size
        case .skiplist: return SortedMembers.headByteCount
        case .quicklist: return Quicklist.headByteCount
        case .stream: return StreamLog.headByteCount
        default: preconditionFailure("\(encoding) is not the encoding of an aggregate")
        }
    }

    /// Moves blocks out of chunks that are being defragmented, until `budget` is spent. The caller moves the block that
    /// the entry points to.
    ///
    /// - Returns: whether the end was reached.
    func evacuateSlice(from place: inout EvacuationProgress, budget: inout Int, in environment: TableEnvironment)
        -> Bool
    {
        let memory = environment.memory
        switch encoding {
        case .hashTable:
            return unsafe ElementTable(base: base).evacuateSlice(from: &place.index, budget: &budget, memory: memory)
        case .skiplist:
            return unsafe SortedMembers(base: base).evacuateSlice(from: &place, budget: &budget, in: environment)
        case .quicklist:
            return unsafe Quicklist(base: base).evacuateSlice(from: &place.index, budget: &budget, memory: memory)
        case .stream:
            return unsafe StreamLog(base: base).evacuateSlice(from: &place, budget: &budget, memory: memory)
        default: return true  // The collection is a single block.
        }
    }
}
