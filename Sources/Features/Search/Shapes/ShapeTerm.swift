// A shape as a term of a segment. So a document without a shape takes no room, and equal shapes are stored once.
//
//     head of the field, height class, least y, least x                                       a point
//     head of the field, height class, least y, least x, greatest y, greatest x, rings        a polygon
//
// A ring is the number of its points, and x and y of each. Numbers have 8 bytes that sort like their values. The shapes
// of one class have about the same height, so those that reach a band of y are neighbours in the dictionary.

internal import ApusProtocol

struct ShapeTerm {
    /// The length of `Term.shapes(of:)`.
    private static let headByteCount = 3
    private static let classOfOne = 65

    /// A term that this process has made. It is lent from a segment.
    let bytes: Bytes

    /// Returns the term of a text, without its head. Throws if the shape is not valid.
    static func tail(of text: Bytes, in system: CoordinateSystem) throws -> [UInt8] {
        let shape = try Shape(text: text, in: system)
        let flat = try shape.flattened(from: system)
        if !shape.isPoint {
            try flat.checkTangles()
            try Geometry(flat, in: try GeometryContext()).check()
        }
        let (box, height) = (flat.box, flat.box.greatest.y - flat.box.least.y)
        var tail = start(ofClass: height == 0 ? 0 : UInt8(clamping: Int(height.exponent) + classOfOne), y: box.least.y)
        tail.append(sortable: box.least.x)
        guard !shape.isPoint else { return tail }
        tail.append(sortable: box.greatest.y)
        tail.append(sortable: box.greatest.x)
        for ring in shape.rings {
            tail.append(sortable: Double(ring.count))
            for point in ring {
                tail.append(sortable: point.x)
                tail.append(sortable: point.y)
            }
        }
        return tail
    }

    /// Precedes the tails of all shapes of a class that reach up to `y`.
    static func start(ofClass heightClass: UInt8, reaching y: Double) -> [UInt8] {
        let height =
            heightClass == .max
            ? .infinity : Double(sign: .plus, exponent: Int(heightClass) + 1 - classOfOne, significand: 1)
        return start(ofClass: heightClass, y: (y - height).nextDown)
    }

    private static func start(ofClass heightClass: UInt8, y: Double) -> [UInt8] {
        var start = [heightClass]
        start.append(sortable: y)
        return start
    }

    var heightClass: UInt8 { bytes[Self.headByteCount] }
    var isPoint: Bool { numberCount == 2 }

    /// Includes the arcs.
    var box: Shape.Box {
        let least = Shape.Point(x: number(1), y: number(0))
        return Shape.Box(least: least, greatest: isPoint ? least : Shape.Point(x: number(3), y: number(2)))
    }

    var shape: Shape {
        guard !isPoint else { return Shape(rings: [[box.least]]) }
        var (rings, place) = ([[Shape.Point]](), 4)
        while place < numberCount {
            let end = place + 1 + 2 * Int(number(place))
            rings.append(stride(from: place + 1, to: end, by: 2).map { Shape.Point(x: number($0), y: number($0 + 1)) })
            place = end
        }
        return Shape(rings: rings)
    }

    private var numberCount: Int { (bytes.count - Self.headByteCount - 1) / 8 }

    private func number(_ place: Int) -> Double {
        let word = bytes.word64(at: Self.headByteCount + 1 + 8 * place).byteSwapped
        return Double(bitPattern: word >> 63 == 1 ? word ^ 1 << 63 : ~word)
    }
}

extension [UInt8] {
    fileprivate mutating func append(sortable number: Double) {
        let bits = (number + 0).bitPattern
        let word = bits >> 63 == 0 ? bits | 1 << 63 : ~bits
        for shift in stride(from: 56, through: 0, by: -8) { append(UInt8(truncatingIfNeeded: word >> UInt64(shift))) }
    }
}
