// Refuses a polygon whose check would take quadratic time. GEOS compares each pair of edges whose boxes overlap, and
// cannot be interrupted.

extension Shape {
    /// Counts the overlapping boxes in a tree of runs of edges. An ordinary outline has a few for each edge.
    func checkTangles() throws {
        let edges = rings.flatMap { ring in
            zip(ring, ring.dropFirst()).map {
                Self.box(around: Box(least: $0, greatest: $0), Box(least: $1, greatest: $1))
            }
        }
        guard edges.count > 500 else { return }
        var levels = [edges]
        while let last = levels.last, last.count > 1 {
            levels.append(
                stride(from: 0, to: last.count, by: 2).map {
                    Self.box(around: last[$0], last[min($0 + 1, last.count - 1)])
                }
            )
        }
        var pairsLeft = 500_000 + 20 * edges.count
        func visit(_ one: Int, _ other: Int, in level: Int) throws {
            guard one <= other, other < levels[level].count, levels[level][one].overlaps(levels[level][other])
            else { return }
            pairsLeft -= 1
            guard pairsLeft >= 0 else { throw Self.invalid("too many of its edges have overlapping bounding boxes") }
            guard level > 0 else { return }
            for child in 0..<4 { try visit(2 * one + child / 2, 2 * other + child % 2, in: level - 1) }
        }
        try visit(0, 0, in: levels.count - 1)
    }

    private static func box(around one: Box, _ other: Box) -> Box {
        Box(
            least: Point(x: min(one.least.x, other.least.x), y: min(one.least.y, other.least.y)),
            greatest: Point(x: max(one.greatest.x, other.greatest.x), y: max(one.greatest.y, other.greatest.y))
        )
    }
}
