// The distance between vectors that are stored with all their precision, or rounded to 16 bits.
//
// A rounded record is the size of one step (a double), the sum of the squared components (8 bytes), and the components
// as numbers of steps. A step is a fixed share of the vector's length, so a dot product fits 32 bits.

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

    package enum Form: Sendable { case floats, doubles, rounded }

    private static let stepsPerLength = 32_000.0
    private static let headByteCount = 16

    package let dimension: Int
    package let metric: Metric
    package let form: Form
    /// The greatest distance between a vector of the length 1 and its rounded form. It includes the errors of floats.
    private let roundingError: Double
    private let kernels = Kernels.chosen

    package init(dimension: Int, metric: Metric, form: Form) {
        self.dimension = dimension
        self.metric = metric
        self.form = form
        roundingError = 0.55 * Double(dimension).squareRoot() / Self.stepsPerLength
    }

    package var recordByteCount: Int {
        switch form {
        case .floats: 4 * dimension
        case .doubles: 8 * dimension
        case .rounded: Self.headByteCount + 2 * dimension
        }
    }

    // MARK: Records

    /// Returns the stored form of a vector. For the cosine, it has the length 1.
    package func record(of vector: [Double]) -> [UInt8] {
        precondition(vector.count == dimension, "the vector has another dimension")
        let length = metric == .cosine || form == .rounded ? Self.length(of: vector) : 1
        let divisor = metric == .cosine && length != 0 ? length : 1
        switch form {
        case .floats: return Self.bytes(of: vector) { Float($0 / divisor) }
        case .doubles: return Self.bytes(of: vector) { $0 / divisor }
        case .rounded:
            let factor = Self.stepsPerLength / length
            let steps = Self.bytes(of: vector) { component -> Int16 in
                // This sum has the rounded product in its lowest bits.
                factor.isNormal ? Int16(truncatingIfNeeded: (component * factor + 0x1.8p52).bitPattern) : 0
            }
            let squareSum = Double(steps.withBytes { kernels.dotProduct(ofInt16: $0, $0) })
            // A vector whose length cannot be computed gets NaN, so its distances have no limits.
            let step = factor.isNormal ? 1 / (factor * divisor) : vector.allSatisfy(\.isZero) ? 0 : .nan
            return Self.bytes(of: [step, squareSum]) { $0 } + steps
        }
    }

    /// Four sums do not wait for each other.
    private static func length(of vector: [Double]) -> Double {
        var (sums, end) = (SIMD4<Double>.zero, vector.count / 4 * 4)
        for start in stride(from: 0, to: end, by: 4) {
            let four = SIMD4(vector[start], vector[start + 1], vector[start + 2], vector[start + 3])
            sums += four * four
        }
        while end < vector.count {
            sums[0] += vector[end] * vector[end]
            end += 1
        }
        return ((sums[0] + sums[1]) + (sums[2] + sums[3])).squareRoot()
    }

    /// Unlike `map`, this loop uses vector instructions.
    @inline(__always)
    private static func bytes<Number: BitwiseCopyable>(of vector: [Double], _ convert: (Double) -> Number) -> [UInt8] {
        let size = MemoryLayout<Number>.stride
        return unsafe [UInt8](unsafeUninitializedCapacity: size * vector.count) { buffer, count in
            guard let base = UnsafeMutableRawPointer(buffer.baseAddress) else { return }
            let components = vector.span
            for index in components.indices {
                unsafe base.storeBytes(of: convert(components[index]), toByteOffset: size &* index, as: Number.self)
            }
            count = size * vector.count
        }
    }

    // MARK: Distances

    /// The result is never NaN.
    @inline(__always)
    package func distance(_ first: Bytes, _ second: Bytes) -> Double {
        let distance =
            switch form {
            case .rounded: distance(ofRounded: first, second)
            case .doubles: distance(ofDoubles: first, second)
            case .floats where metric == .squared: Double(kernels.squaredDistance(ofFloats: first, second))
            case .floats: Double(1 - kernels.dotProduct(ofFloats: first, second))
            }
        // Rounding must not make the distance between equal vectors or directions negative.
        return distance.isNaN ? .infinity : metric == .innerProduct || distance > 0 ? distance : 0
    }

    /// Returns limits for the distance that the vectors of two records have in a form that is not rounded.
    @inline(__always)
    package func limits(_ first: Bytes, _ second: Bytes) -> (least: Double, greatest: Double) {
        let distance = distance(first, second)
        guard form == .rounded else { return (distance, distance) }
        let (one, other) = (Self.stepsPerLength * first.double(at: 0), Self.stepsPerLength * second.double(at: 0))
        let shift = roundingError * (one + other)
        let margin =
            metric == .squared
            ? shift * (2 * distance.squareRoot() + shift) + 1e-37 : roundingError * 2 * one * other + 1e-6
        // The sums of floats may overflow.
        return (one + other) < 1e18 ? (distance - margin, distance + margin) : (-.infinity, .infinity)
    }

    @inline(__always)
    private func distance(ofRounded first: Bytes, _ second: Bytes) -> Double {
        let (one, other, start) = (first.double(at: 0), second.double(at: 0), Self.headByteCount)
        let steps = kernels.dotProduct(ofInt16: first[start..<first.count], second[start..<second.count])
        let product = Double(steps) * (one * other)
        guard metric == .squared else { return 1 - product }
        return one * one * first.double(at: 8) + other * other * second.double(at: 8) - 2 * product
    }

    @inline(never)
    private func distance(ofDoubles first: Bytes, _ second: Bytes) -> Double {
        var sum = 0.0
        for offset in stride(from: 0, to: first.count, by: 8) {
            let (one, other) = (first.double(at: offset), second.double(at: offset))
            sum += metric == .squared ? (one - other) * (one - other) : one * other
        }
        return metric == .squared ? sum : 1 - sum
    }
}

extension Bytes {
    @inline(__always) fileprivate func double(at offset: Int) -> Double { Double(bitPattern: word64(at: offset)) }
}
