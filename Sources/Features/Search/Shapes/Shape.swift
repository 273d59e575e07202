// A point or a polygon of a GEOSHAPE field, and the reading of its well-known text (WKT).

internal import ApusCommands
internal import ApusProtocol
internal import ApusScatterGather

/// The raw values are those in RDB files.
enum CoordinateSystem: Int {
    case flat
    /// Longitudes and latitudes in degrees. An edge is the shorter arc of a great circle.
    case spherical

    var name: String { self == .flat ? "FLAT" : "SPHERICAL" }
}

struct Shape: Equatable {
    struct Point: Equatable {
        var x: Double
        var y: Double
    }

    /// The least rectangle around a shape.
    struct Box: Equatable {
        var least: Point
        var greatest: Point

        func overlaps(_ other: Box) -> Bool {
            least.x <= other.greatest.x && other.least.x <= greatest.x && least.y <= other.greatest.y
                && other.least.y <= greatest.y
        }

        func covers(_ other: Box) -> Bool {
            least.x <= other.least.x && other.greatest.x <= greatest.x && least.y <= other.least.y
                && other.greatest.y <= greatest.y
        }

        func moved(by distance: Double) -> Box {
            Box(
                least: Point(x: least.x + distance, y: least.y),
                greatest: Point(x: greatest.x + distance, y: greatest.y)
            )
        }
    }

    /// On a sphere, it also counts the points that approximate the arcs.
    static let pointLimit = 100_000
    /// The products of coordinates must stay finite.
    private static let greatestCoordinate = 1e100

    /// The outline and then the holes, each with its first point again at the end. A point is one ring of one point.
    var rings: [[Point]]

    var isPoint: Bool { rings[0].count == 1 }
    var pointCount: Int { rings.reduce(0) { $0 + $1.count } }

    var box: Box {
        rings[0].reduce(Box(least: rings[0][0], greatest: rings[0][0])) { box, point in
            Box(
                least: Point(x: min(box.least.x, point.x), y: min(box.least.y, point.y)),
                greatest: Point(x: max(box.greatest.x, point.x), y: max(box.greatest.y, point.y))
            )
        }
    }

    /// Adds a distance to each x.
    func moved(by distance: Double) -> Shape {
        distance == 0 ? self : Shape(rings: rings.map { $0.map { Point(x: $0.x + distance, y: $0.y) } })
    }

    /// The same shape with straight edges.
    func flattened(from system: CoordinateSystem) throws -> Shape { system == .flat ? self : try followingArcs() }

    static func invalid(_ reason: String) -> SearchError { SearchError("Invalid geoshape: \(reason)") }
    static let tooManyPoints = invalid("it needs more than \(pointLimit) points")
}

extension Shape {
    /// Reads `POINT(x y)` or `POLYGON((x y, …), …)`. It closes open rings, but does not look for edges that cross.
    init(text: Bytes, in system: CoordinateSystem) throws {
        var reader = Reader(text: text)
        let keyword = reader.word()
        if keyword.isWord("POINT") {
            rings = [try reader.list { try $0.point() }]
            guard isPoint else { throw Self.invalid("a POINT has two coordinates") }
        } else if keyword.isWord("POLYGON") {
            rings = try reader.list { try $0.ring() }
        } else {
            throw Self.invalid("expected POINT or POLYGON")
        }
        guard reader.isAtEnd() else { throw Self.invalid("text follows its end") }
        if system == .spherical { self = try unrolled() }
    }

    private struct Reader {
        let text: Bytes
        var offset = 0
        var pointCount = 0

        mutating func isAtEnd() -> Bool {
            while offset < text.count, text[offset].isSpace { offset += 1 }
            return offset == text.count
        }

        mutating func take(_ mark: Unicode.Scalar) -> Bool {
            guard !isAtEnd(), Unicode.Scalar(text[offset]) == mark else { return false }
            offset += 1
            return true
        }

        mutating func word() -> Bytes {
            _ = isAtEnd()
            let start = offset
            while offset < text.count, text[offset].isInWord || [0x2B, 0x2D, 0x2E].contains(text[offset]) {
                offset += 1
            }
            return text[start..<offset]
        }

        /// Reads at least one item, with commas between the items and parentheses around them.
        mutating func list<Item>(_ read: (inout Reader) throws -> Item) throws -> [Item] {
            guard take("(") else { throw Shape.invalid("expected ( at offset \(offset)") }
            var items: [Item] = []
            repeat { items.append(try read(&self)) } while take(",")
            guard take(")") else { throw Shape.invalid("expected ) at offset \(offset)") }
            return items
        }

        mutating func coordinate() throws -> Double {
            guard let number = parseDouble(word()), number.magnitude <= Shape.greatestCoordinate else {
                throw Shape.invalid("expected a coordinate before offset \(offset)")
            }
            return number + 0  // −0 becomes 0.
        }

        mutating func point() throws -> Point {
            pointCount += 1
            guard pointCount <= Shape.pointLimit else { throw Shape.tooManyPoints }
            return Point(x: try coordinate(), y: try coordinate())
        }

        mutating func ring() throws -> [Point] {
            var points = try list { try $0.point() }
            if points.last != points[0] { points.append(points[0]) }
            guard points.count >= 4 else { throw Shape.invalid("a ring needs three corners") }
            return points
        }
    }
}
