// The distance between vectors that are stored with all their precision.

internal import ApusKernels
package import ApusProtocol

package struct VectorMeasure: Sendable {
    /// The raw values are those in RDB files.
    package enum Metric: Int, CaseIterable, Sendable {
        /// The square of the Euclidean distance.
        case squared
        /// One minus the dot product.
        case innerProduct
        /// One minus the cosine.
        case cosine
    }

    package let dimension: Int
    package let metric: Metric
    private let usesDoubles: Bool
    private let kernels = Kernels.chosen

    /// - Parameter usesDoubles: whether a component has 64 bits, and not 32.
    package init(dimension: Int, metric: Metric, usesDoubles: Bool) {
        (self.dimension, self.metric, self.usesDoubles) = (dimension, metric, usesDoubles)
    }

    package var recordByteCount: Int { dimension * (usesDoubles ? 8 : 4) }

    /// Returns the stored form of a vector. For the cosine, it has the length 1.
    package func record(of vector: [Double]) -> [UInt8] {
        precondition(vector.count == dimension, "the vector has another dimension")
        let length = metric == .cosine ? vector.reduce(0) { $0 + $1 * $1 }.squareRoot() : 1
        let scaled = length == 1 || length == 0 ? vector : vector.map { $0 / length }
        var record: [UInt8] = []
        if usesDoubles {
            unsafe scaled.withUnsafeBytes { unsafe record.append(contentsOf: $0) }
        } else {
            record.append(floats: scaled.map(Float.init))
        }
        return record
    }

    /// The result is never NaN.
    @inline(__always)
    package func distance(_ first: Bytes, _ second: Bytes) -> Double {
        let distance =
            usesDoubles
            ? distance(ofDoubles: first, second)
            : Double(
                metric == .squared
                    ? kernels.squaredDistance(ofFloats: first, second) : 1 - kernels.dotProduct(ofFloats: first, second)
            )
        // Rounding must not make the distance between equal directions negative.
        return distance.isNaN ? .infinity : metric == .cosine ? max(0, distance) : distance
    }

    @inline(never)
    private func distance(ofDoubles first: Bytes, _ second: Bytes) -> Double {
        var sum = 0.0
        for offset in stride(from: 0, to: first.count, by: 8) {
            let (one, other) = (
                Double(bitPattern: first.word64(at: offset)), Double(bitPattern: second.word64(at: offset))
            )
            sum += metric == .squared ? (one - other) * (one - other) : one * other
        }
        return metric == .squared ? sum : 1 - sum
    }
}
