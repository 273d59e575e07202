// The numbers of a t-digest by their ranks, as a line through points.
//
// A single number is known exactly, so the line is level for its whole rank. A larger centroid has its mean at its middle.

internal import ApusProtocol

struct Distribution {
    private var points: [(rank: Double, number: Double)] = []
    let total: Double

    /// Nil without numbers.
    init?(_ digest: TDigest) {
        guard let first = digest.centroids.first, let last = digest.centroids.last else { return nil }
        total = Double(digest.weight)
        points.reserveCapacity(2 * digest.centroids.count + 4)
        points.append((0, digest.least))
        if first.weight > 1 { points.append((1, digest.least)) }
        var before = 0.0
        for centroid in digest.centroids {
            let weight = Double(centroid.weight)
            if weight == 1 { points.append((before, centroid.mean)) }
            points.append((weight == 1 ? before + 1 : before + weight / 2, centroid.mean))
            before += weight
        }
        if last.weight > 1 { points.append((total - 1, digest.greatest)) }
        points.append((total, digest.greatest))
    }

    /// - Parameter rank: from 0 to `total`.
    func number(at rank: Double) -> Double {
        let next = points.indices.partitioningIndex { points[$0].rank > rank }
        guard rank > 0, next < points.count else { return points[rank > 0 ? next - 1 : 0].number }
        let (low, high) = (points[next - 1], points[next])
        return TDigest.between(low.number, high.number, share: (rank - low.rank) / (high.rank - low.rank))
    }

    /// Equal numbers count half.
    func rank(of number: Double) -> Double {
        let start = points.indices.partitioningIndex { points[$0].number >= number }
        let end = points.indices.partitioningIndex { points[$0].number > number }
        guard start == end else { return (points[start].rank + points[end - 1].rank) / 2 }
        guard start > 0, start < points.count else { return start == 0 ? 0 : total }
        let (low, high) = (points[start - 1], points[start])
        let share = (number / 2 - low.number / 2) / (high.number / 2 - low.number / 2)
        return share.isFinite ? low.rank + (high.rank - low.rank) * share : low.rank
    }
}
