// Gives encoded tables a fixed order.
//
// LuaJIT visits the fields of a table in an order that differs between interpreters. But scripts expect equal tables to
// have equal encodings, for example to remove a JSON text from a set.

internal import ApusProtocol

extension ReplyBuffer {
    /// Calls `write` with the positions of each key and value of a table, and then sorts the written pairs by their
    /// bytes.
    @inline(__always)
    func appendSortedPairs(
        of table: Int,
        _ stack: LuaStack,
        _ write: (_ key: Int, _ value: Int) throws(LuaError) -> Void
    ) throws(LuaError) {
        let start = mark
        var pairs: [Range<Int>] = []
        pairs.reserveCapacity(16)
        try stack.forEachPair(of: table) { key, value throws(LuaError) in
            let offset = mark - start
            try write(key, value)
            pairs.append(offset..<mark - start)
            return true
        }
        guard pairs.count > 1 else { return }
        let written = bytes(since: start)
        pairs.sort { written[$0].precedes(written[$1]) }
        unsafe withUnsafeTemporaryAllocation(byteCount: written.count, alignment: 1) { buffer in
            let base = unsafe buffer.baseAddress.unsafelyUnwrapped
            unsafe written.copy(to: base)
            let unsorted = unsafe Bytes(base: base, count: written.count)
            rewind(to: start)
            for pair in pairs { append(unsorted[pair]) }
        }
    }
}
