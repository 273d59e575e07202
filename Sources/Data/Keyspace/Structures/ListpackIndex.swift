// A temporary hash table over the elements of a listpack, which can otherwise only be searched linearly.

internal import ApusProtocol

/// The listpack must not change while the index exists.
struct ListpackIndex {
    private let pack: Listpack
    private let hasher: KeyHasher
    /// Open addressing: the offsets of the elements, and 0 in free places.
    private var offsets: [UInt32]

    /// Indexes the first element and each `stride`-th after it. Returns nil if two of them are equal.
    init?(_ pack: Listpack, stride: Int = 1, hasher: KeyHasher) {
        self.pack = pack
        self.hasher = hasher
        offsets = Array(repeating: 0, count: 2 << (Int.bitWidth - (pack.count / stride).leadingZeroBitCount))
        var (offset, end) = (pack.firstOffset, pack.endOffset)
        while offset < end {
            let place = place(of: pack[offset])
            guard offsets[place] == 0 else { return nil }
            offsets[place] = UInt32(offset)
            offset = pack.offset(stride, elementsAfter: offset, upTo: end)
        }
    }

    func contains(_ element: StringValue) -> Bool { offsets[place(of: element)] != 0 }

    /// The place of `element`, or the free place at which the search for it ends.
    @inline(__always)
    private func place(of element: StringValue) -> Int {
        element.withBytes { text in
            var place = Int(truncatingIfNeeded: hasher.hash(of: text)) & (offsets.count - 1)
            while offsets[place] != 0, !pack[Int(offsets[place])].withBytes({ $0.isEqual(to: text) }) {
                place = (place + 1) & (offsets.count - 1)
            }
            return place
        }
    }
}
