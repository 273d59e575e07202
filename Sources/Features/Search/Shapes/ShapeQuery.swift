// The condition `@field:[WITHIN $shape]` and its siblings. Boxes decide for most shapes, and GEOS for the rest.

internal import ApusProtocol

/// Thread: one at a time.
final class ShapeQuery {
    /// The steps that GEOS takes for each point of a polygon.
    private static let workPerPoint = 100
    /// A larger shape is checked when its work can be announced.
    private static let quickPointCount = 1000

    let field: Int
    let relation: Geometry.Relation
    private let system: CoordinateSystem
    /// With straight edges.
    private let shape: Shape
    /// The box of the shape, and on a sphere also a full turn to the west and to the east.
    private let places: [(distance: Double, box: Shape.Box)]
    private let context: GeometryContext
    /// The shape at each distance for which it was needed.
    private var geometries: [Double: Geometry] = [:]

    init(field: Int, _ relation: Geometry.Relation, text: [UInt8], in system: CoordinateSystem) throws {
        self.field = field
        self.relation = relation
        self.system = system
        shape = try text.withBytes { try Shape(text: $0, in: system) }.flattened(from: system)
        let (box, distances) = (shape.box, system == .flat ? [0] : [0, -Shape.fullTurn, Shape.fullTurn])
        places = distances.map { ($0, box.moved(by: $0)) }
        context = try GeometryContext()
        if shape.pointCount <= Self.quickPointCount { _ = try geometry(at: 0, Budget(isQuick: false)) }
    }

    var pointCount: Int { shape.pointCount }

    private func geometry(at distance: Double, _ budget: Budget) throws -> Geometry {
        if let known = geometries[distance] { return known }
        try budget.spend(Self.workPerPoint * shape.pointCount)
        let geometry = try Geometry(shape.moved(by: distance), in: context)
        if distance == 0 {
            try shape.checkTangles()
            try geometry.check()
        }
        geometries[distance] = geometry
        return geometry
    }

    /// Returns the candidates that have a shape in the relation.
    ///
    /// - Parameter count: at least the number of candidates.
    func match(_ candidates: DocumentSet, count: Int, in segment: Segment, _ budget: Budget) throws -> DocumentSet {
        _ = try geometry(at: 0, budget)
        var found = candidates.emptied
        try forEachNearTerm(in: segment) { number in
            let term = ShapeTerm(bytes: segment.terms[number])
            try budget.spend(15)
            let box = term.box
            guard relation == .disjoint || places.contains(where: { mayHold(box, $0.box) }) else { return }
            let list = segment.postings(of: number)
            try budget.spend(20 + 2 * list.count)
            var isWanted = false
            list.forEach(among: candidates, estimate: count) { _ in isWanted = true }
            guard isWanted, try holds(for: term, budget) else { return }
            list.forEach(among: candidates, estimate: count) { found.insert($0.document) }
        }
        return found
    }

    /// Visits the shapes that may share a y with this one. For DISJOINT, it visits all.
    private func forEachNearTerm(in segment: Segment, _ body: (Int) throws -> Void) throws {
        let (head, box) = (Term.shapes(of: field), places[0].box)
        var rest = head.withBytes(segment.terms(beginningWith:))
        guard relation != .disjoint else { return try rest.forEach(body) }
        while !rest.isEmpty {
            let heightClass = ShapeTerm(bytes: segment.terms[rest.lowerBound]).heightClass
            let end = (head + [heightClass]).withBytes(segment.terms(beginningWith:)).upperBound
            let start = head + ShapeTerm.start(ofClass: heightClass, reaching: box.least.y)
            for number in start.withBytes(segment.terms.lowerBound(of:))..<end {
                guard ShapeTerm(bytes: segment.terms[number]).box.least.y <= box.greatest.y else { break }
                try body(number)
            }
            rest = end..<rest.upperBound
        }
    }

    /// For DISJOINT, whether the shapes may meet.
    private func mayHold(_ stored: Shape.Box, _ wanted: Shape.Box) -> Bool {
        switch relation {
        case .within: wanted.covers(stored)
        case .contains: stored.covers(wanted)
        case .intersects, .disjoint: stored.overlaps(wanted)
        }
    }

    private func holds(for term: ShapeTerm, _ budget: Budget) throws -> Bool {
        // As in Redis, a point contains nothing, not even itself.
        if relation == .within && shape.isPoint || relation == .contains && term.isPoint { return false }
        let box = term.box
        for (distance, wanted) in places where mayHold(box, wanted) {
            try budget.spend(Self.workPerPoint * term.bytes.count / 16)
            let stored = try term.shape.flattened(from: system)
            // Only a comparison with a point makes full use of the prepared form.
            try budget.spend(Self.workPerPoint * (stored.pointCount + (stored.isPoint ? 2 : shape.pointCount)))
            let isMet = try geometry(at: distance, budget).has(try Geometry(stored, in: context), as: relation)
            if isMet != (relation == .disjoint) { return isMet }
        }
        return relation == .disjoint
    }
}
