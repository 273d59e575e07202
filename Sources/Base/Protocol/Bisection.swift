// Binary search.

extension Range<Int> {
    /// Returns the first index that satisfies a test which all later ones satisfy, too; `upperBound` if there is none.
    @inlinable @inline(__always)
    public func partitioningIndex(where holds: (Int) -> Bool) -> Int {
        var (low, high) = (lowerBound, upperBound)
        while low < high {
            let middle = (low &+ high) >> 1
            if holds(middle) { high = middle } else { low = middle &+ 1 }
        }
        return low
    }
}
