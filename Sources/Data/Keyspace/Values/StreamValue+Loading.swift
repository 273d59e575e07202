// Gives access to the blocks of a stream for saving, and loads them from untrusted bytes.

public import ApusProtocol

extension StreamValue {
    /// The number of blocks that have entries. Redis 8.8 refuses a file with any other block.
    public var savedBlockCount: Int { blockCount - log.deadBlockCount }

    /// Visits the blocks that have entries, in order. The listpacks are valid until the next change of the stream.
    public func forEachBlock(_ body: (StreamID, Listpack) -> Void) {
        log.blocks.forEach(in: log.deadBlockCount..<blockCount) { body($0.id, $0.pack) }
    }

    /// Appends a block.
    ///
    /// - Returns: false if `bytes` are not a valid block, if its entries do not follow those of the other blocks, or if
    ///   it has no entries and is not the first block.
    public func appendBlock(_ id: StreamID, _ bytes: Bytes) -> Bool {
        let log = log
        let isFirst = log.blocks.isEmpty
        if !isFirst, id <= log.blocks[log.blocks.count - 1].id || id <= lastValidID { return false }
        guard let block = StreamBlock(loading: bytes, id: id, memory: memory) else { return false }
        let count = StreamBlockReader(block).count
        log.append(block, memory: memory)
        log.state.count += count
        return count > 0 || isFirst
    }
}
