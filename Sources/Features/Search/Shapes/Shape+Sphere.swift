// Puts the shapes of a sphere on the plane of longitudes and latitudes, where GEOS can compare them.
//
// Meridians and the equator stay straight. Other edges become chains of short lines. A shape across the 180th meridian
// gets longitudes above 180, so a comparison also tries it a full turn further east and west.

internal import Glibc

extension Shape {
    static let fullTurn = 360.0
    /// The greatest distance of a chain from its arc, in degrees of latitude: 11 centimetres on the earth.
    private static let tolerance = 1e-6
    /// In degrees of longitude. An arc across the equator bends both ways, so its middle says nothing about the rest.
    private static let longestLine = 0.5
    private static let radiansPerDegree = Double.pi / 180

    /// Returns the shape with longitudes that never jump. The least one is in −180 ..< 180.
    func unrolled() throws -> Shape {
        guard rings.joined().allSatisfy({ $0.x.magnitude <= 180 && $0.y.magnitude <= 90 }) else {
            throw Self.invalid("a longitude is from -180 to 180, and a latitude from -90 to 90")
        }
        if isPoint {
            let point = rings[0][0]
            return Shape(rings: [[Point(x: point.y.magnitude == 90 ? 0 : point.x == 180 ? -180 : point.x, y: point.y)]])
        }
        var shape = Shape(rings: try rings.map(Self.unrolled))
        let box = shape.box
        guard box.greatest.x - box.least.x < Self.fullTurn else { throw Self.invalid("it goes around the earth") }
        for hole in shape.rings.indices.dropFirst() where shape.rings[hole][0].x < box.least.x {
            shape.rings[hole] = shape.rings[hole].map { Point(x: $0.x + Self.fullTurn, y: $0.y) }
        }
        return shape
    }

    private static func unrolled(_ ring: [Point]) throws -> [Point] {
        var (corners, turns) = ([(point: Point, turns: Double)](), 0.0)
        // A pole has no longitude. It becomes a line from the meridian that arrives to the one that leaves.
        guard let start = ring.firstIndex(where: { $0.y.magnitude < 90 }) else { throw invalid("it has only poles") }
        var (last, pole) = (ring[start], Double?.none)
        for point in ring[start...] + ring[...start].dropFirst() {
            guard point.y.magnitude < 90 else {
                if pole != point.y { corners.append((Point(x: last.x, y: point.y), turns)) }
                guard pole != -point.y else { throw invalid("an edge joins the poles") }
                pole = point.y
                continue
            }
            let step = point.x - last.x
            guard step.magnitude != 180 || pole != nil else { throw invalid("an edge spans 180 degrees of longitude") }
            if step.magnitude > 180 { turns += step > 0 ? -1 : 1 }
            if let pole = pole.take() { corners.append((Point(x: point.x, y: pole), turns)) }
            corners.append((point, turns))
            last = point
        }
        guard turns == 0 else { throw invalid("it encloses a pole") }
        let westernmost = corners.reduce(Double.infinity) { min($0, $1.point.x == 180 ? $1.turns + 1 : $1.turns) }
        return corners.map { Point(x: $0.point.x + ($0.turns - westernmost) * fullTurn, y: $0.point.y) }
    }

    /// Returns an unrolled shape with further points along its edges. An edge gets the same points in both directions.
    func followingArcs() throws -> Shape {
        var pointsLeft = Self.pointLimit
        func follow(from start: Point, to end: Point, depth: Int, _ chain: inout [Point]) throws {
            let width = (end.x - start.x).magnitude
            let isStraight = width == 0 || start.y == end.y && (start.y == 0 || start.y.magnitude == 90)
            if !isStraight, depth < 32, case let middle = Self.middle(start, end),
                width > Self.longestLine || Self.distance(of: middle, fromLine: start, end) > Self.tolerance
            {
                try follow(from: start, to: middle, depth: depth + 1, &chain)
                return try follow(from: middle, to: end, depth: depth + 1, &chain)
            }
            pointsLeft -= 1
            guard pointsLeft >= 0 else { throw Self.tooManyPoints }
            chain.append(end)
        }
        return Shape(
            rings: try rings.map { ring in
                var chain = [ring[0]]
                for (start, end) in zip(ring, ring.dropFirst()) { try follow(from: start, to: end, depth: 0, &chain) }
                return chain
            }
        )
    }

    /// The direction of the sum of both unit vectors.
    private static func middle(_ one: Point, _ other: Point) -> Point {
        let (first, second) = (one.y * radiansPerDegree, other.y * radiansPerDegree)
        let half = (other.x - one.x) / 2 * radiansPerDegree
        let (outward, eastward) = ((cos(first) + cos(second)) * cos(half), (cos(second) - cos(first)) * sin(half))
        return Point(
            x: (one.x + other.x) / 2 + atan2(eastward, outward) / radiansPerDegree,
            y: atan2(sin(first) + sin(second), hypot(outward, eastward)) / radiansPerDegree
        )
    }

    /// In degrees of latitude.
    private static func distance(of point: Point, fromLine start: Point, _ end: Point) -> Double {
        let narrowing = cos(point.y * radiansPerDegree)
        let line = Point(x: (end.x - start.x) * narrowing, y: end.y - start.y)
        let aside = Point(x: (point.x - (start.x + end.x) / 2) * narrowing, y: point.y - (start.y + end.y) / 2)
        return (line.x * aside.y - line.y * aside.x).magnitude / max(hypot(line.x, line.y), .leastNormalMagnitude)
    }
}
