// Checks untrusted blocks of streams.
//
// A block is valid if all entries are complete and have the right size, the counts match, and the ids ascend from the
// block's id on. The ids of deleted entries may be in any order, since XSETID can lower the last id.

internal import ApusProtocol

extension StreamBlock {
    /// Creates a bare block from untrusted `bytes`; nil if they are no valid block.
    init?(loading bytes: Bytes, id: StreamID, memory: Memory) {
        var lastOffset: Int?
        let pack = Listpack(loading: bytes, memory: memory) { loader in
            // A local copy can stay in registers.
            var local = loader
            lastOffset = local.readBlock(id)
            loader = local
            return lastOffset != nil
        }
        guard let pack, let lastOffset else { return nil }
        self.init(id: id, pack: pack, lastOffset: UInt32(lastOffset))
    }

    /// Whether a block in memory is valid.
    var isIntact: Bool {
        guard pack.isIntact else { return false }
        return pack.withFullBytes { bytes in
            unsafe withUnsafeTemporaryAllocation(byteCount: bytes.count, alignment: 1) { copy in
                var loader = unsafe ListpackLoader(bytes, into: copy.baseAddress.unsafelyUnwrapped)
                return loader.readBlock(id) != nil
            }
        }
    }
}

extension ListpackLoader {
    /// Reads all elements. Returns the position of the last entry; nil if the block is invalid.
    @inline(always)
    fileprivate mutating func readBlock(_ id: StreamID) -> Int? {
        guard var count = natural(), var deletedCount = natural(), let fieldCount = natural(), pass(fieldCount),
            natural() == 0
        else { return nil }
        var (lastPosition, previousID) = (Int?.none, StreamID?.none)
        while !isAtEnd {
            // The flags must have the shortest encoding, because XDEL overwrites them in place.
            let start = position
            guard case .integer(let flags) = next(), position == start &+ 1, flags & ~StreamEntryFlags.all == 0,
                case .integer(let milliseconds) = next(), case .integer(let sequence) = next(),
                passContent(flags: flags, masterFieldCount: fieldCount)
            else { return nil }
            lastPosition = start
            guard flags & StreamEntryFlags.deleted == 0 else {
                deletedCount -= 1
                continue
            }
            let entryID = id.advanced(milliseconds: milliseconds, sequence: sequence)
            guard previousID.map({ $0 < entryID }) ?? (id <= entryID) else { return nil }
            (previousID, count) = (entryID, count - 1)
        }
        return count == 0 && deletedCount == 0 ? lastPosition : nil
    }

    /// Reads the fields, the values and the size of an entry.
    @inline(always)
    private mutating func passContent(flags: Int64, masterFieldCount: Int) -> Bool {
        let isSame = flags & StreamEntryFlags.sameFields != 0
        guard let count = isSame ? masterFieldCount : natural().map({ 2 * $0 }), pass(count) else { return false }
        return natural() == count + (isSame ? 3 : 4)
    }

    /// Reads a count, which cannot exceed the size of a listpack.
    @inline(always)
    private mutating func natural() -> Int? {
        guard case .integer(let number) = next(), number >= 0, number <= Listpack.greatestByteCount else { return nil }
        return Int(number)
    }

    @inline(always)
    private mutating func pass(_ count: Int) -> Bool {
        for _ in 0..<count { guard case .some = next() else { return false } }
        return true
    }
}
