// Gives out the pages of the tier's file.

internal import Synchronization

/// Thread: any.
final class PageMap: Sendable {
    private struct State {
        var free: [Range<Int>] = []
        var end = 0
        var usedCount = 0

        /// Whether the free runs are sorted, touch neither each other nor `end`, and have all unused pages.
        var isConsistent: Bool {
            zip(free, free.dropFirst().map(\.lowerBound) + [end]).allSatisfy { !$0.isEmpty && $0.upperBound < $1 }
                && free.reduce(usedCount) { $0 + $1.count } == end
        }

        mutating func take(_ count: Int, ofRun index: Int) -> Range<Int> {
            let taken = free[index].prefix(count)
            if taken == free[index] { free.remove(at: index) } else { free[index] = free[index].dropFirst(count) }
            return taken
        }
    }

    static let pageByteCount = 4096
    private let state = Mutex(State())

    static func pageCount(for byteCount: Int) -> Int { (byteCount + pageByteCount - 1) / pageByteCount }
    static func space(for byteCount: Int) -> Int { pageCount(for: byteCount) * pageByteCount }
    static func wholePages(around range: Range<Int>) -> Range<Int> {
        range.lowerBound / pageByteCount * pageByteCount..<space(for: range.upperBound)
    }

    var usedBytes: Int { state.withLock { $0.usedCount } * Self.pageByteCount }

    /// No page from this byte on is in use.
    var endOffset: Int { state.withLock { $0.end } * Self.pageByteCount }

    /// Returns pages in as few runs as possible. They lie beyond `byteLimit` only if no other page is free.
    func allocate(_ byteCount: Int, below byteLimit: Int) -> Extent {
        let runs = state.withLock { state in
            var (runs, left): ([Range<Int>], Int) = ([], Self.pageCount(for: byteCount))
            state.usedCount += left
            while left > 0 {
                let allowed = 0..<byteLimit / Self.pageByteCount
                let usable = state.free.lazy.map { $0.clamped(to: allowed).count }
                if let index = usable.firstIndex(where: { $0 >= left })
                    ?? (state.end + left <= allowed.count ? nil : usable.indices.max { usable[$0] < usable[$1] })
                {
                    runs.append(state.take(usable[index] > 0 ? min(left, usable[index]) : left, ofRun: index))
                } else {
                    runs.append(state.end..<state.end + left)
                    state.end += left
                }
                left -= runs[runs.count - 1].count
            }
            assert(state.isConsistent)
            return runs
        }
        return Extent(runs, of: self)
    }

    fileprivate func free(_ run: Range<Int>) {
        state.withLock { state in
            state.usedCount -= run.count
            var index = state.free.firstIndex { $0.lowerBound > run.lowerBound } ?? state.free.count
            var (start, end) = (run.lowerBound, run.upperBound)
            if index < state.free.count, state.free[index].lowerBound == end {
                end = state.free.remove(at: index).upperBound
            }
            if index > 0, state.free[index - 1].upperBound == start {
                index -= 1
                start = state.free.remove(at: index).lowerBound
            }
            if end == state.end { state.end = start } else { state.free.insert(start..<end, at: index) }
            assert(state.isConsistent)
        }
    }
}

/// The pages of one block. They are free again when its segments and all reads have let go of them.
final class Extent: Sendable {
    private let runs: [Range<Int>]
    private let map: PageMap

    fileprivate init(_ runs: [Range<Int>], of map: PageMap) { (self.runs, self.map) = (runs, map) }

    deinit { runs.forEach(map.free) }

    var endOffset: Int { runs.reduce(0) { max($0, $1.upperBound) } * PageMap.pageByteCount }

    /// Returns the places in the file that have a range of the block's bytes.
    func places(of range: Range<Int>) -> [Range<Int>] {
        var start = 0
        return runs.compactMap { run in
            let (end, shift) = (
                start + run.count * PageMap.pageByteCount, run.lowerBound * PageMap.pageByteCount - start
            )
            let part = range.clamped(to: exchange(&start, with: end)..<end)
            return part.isEmpty ? nil : part.lowerBound + shift..<part.upperBound + shift
        }
    }
}
