// Reads a listpack backwards if its elements are not followed by their lengths. The offsets are first recorded by
// reading forwards.

extension Listpack {
    /// Calls `body` with the offsets of `count` elements, the last one first, until it returns false. The elements
    /// begin at `first` and are `stride` elements apart. All of them must exist.
    ///
    /// - Returns: false if `body` returned false.
    @inline(__always)
    func visitBackwards(_ count: Int, from first: Int, stride: Int = 1, _ body: (Int) -> Bool) -> Bool {
        unsafe withUnsafeTemporaryAllocation(of: UInt32.self, capacity: count) { offsets in
            var offset = first
            for index in 0..<count {
                // No listpack is larger than a gigabyte.
                unsafe offsets.initializeElement(at: index, to: UInt32(truncatingIfNeeded: offset))
                offset = self.offset(stride, elementsAfter: offset)
            }
            for index in (0..<count).reversed() {
                guard body(Int(unsafe offsets[index])) else { return false }
            }
            return true
        }
    }
}
