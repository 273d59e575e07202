// The form in which vectors are stored, and the distance between two of them.
//
// A record is the largest magnitude of a component (`range`) and the length of the original vector (`norm`), each a
// 32-bit float, and then the `code`: the components of the vector scaled to the length 1. The arithmetic is that of
// Redis, step by step, so that both store the same bytes.

internal import ApusKernels
internal import ApusProtocol

/// The raw values are those in RDB files.
enum Quantization: UInt64 {
    /// A 32-bit float for each component.
    case none
    /// A byte for each component, with 127 for the largest magnitude.
    case int8
    /// A bit for each component that is positive, in words of 64 bits.
    case binary
}

struct VectorSpace {
    let dimension: Int
    let quantization: Quantization
    let codeByteCount: Int
    /// Set for the vectors of a `VectorGraph`, whose records have another form.
    let measure: VectorMeasure?
    private let kernels = Kernels.chosen

    static let greatestDimension = 65_536
    private static let headByteCount = 8

    init(dimension: Int, quantization: Quantization) {
        self.dimension = dimension
        self.quantization = quantization
        measure = nil
        codeByteCount =
            switch quantization {
            case .none: dimension * 4
            case .int8: dimension
            case .binary: (dimension + 63) / 64 * 8
            }
    }

    init(_ measure: VectorMeasure) {
        dimension = measure.dimension
        quantization = .none
        codeByteCount = measure.recordByteCount
        self.measure = measure
    }

    var recordByteCount: Int { (measure == nil ? Self.headByteCount : 0) + codeByteCount }

    /// The work of one distance, in the units of `Call.prepareToVisit`.
    var work: Int { 1 + codeByteCount / 512 }

    @inline(__always) func range(of record: Bytes) -> Float { Float(bitPattern: record.word32(at: 0)) }
    func norm(of record: Bytes) -> Float { Float(bitPattern: record.word32(at: 4)) }
    @inline(__always) func code(of record: Bytes) -> Bytes { record[Self.headByteCount..<record.count] }

    /// One minus the cosine, from 0 to 2. For binary vectors, twice the share of differing bits.
    @inline(__always)
    func distance(_ first: Bytes, _ second: Bytes) -> Float {
        if let measure { return Float(measure.distance(first, second)) }
        let (one, other) = (code(of: first), code(of: second))
        let distance: Float =
            switch quantization {
            case .none: 1 - kernels.dotProduct(ofFloats: one, other)
            case .int8:
                1 - Float(kernels.dotProduct(ofInt8: one, other)) * (range(of: first) / 127 * (range(of: second) / 127))
            case .binary: Float(kernels.differingBitCount(one, other)) * 2 / Float(dimension)
            }
        // A primary of Redis may send a vector with NaN. It is as far from all others as the zero vector.
        return distance > 0 ? min(distance, 2) : distance.isNaN ? 1 : 0
    }

    // MARK: Converting

    func record(of vector: [Float]) -> [UInt8] {
        precondition(vector.count == dimension, "the vector has another dimension")
        let length = Self.sumOfSquares(vector).squareRoot()
        let norm = length == 0 ? 1 : length
        // Unlike `map`, loops that write in place use vector instructions.
        var unit = vector
        for index in unit.indices { unit[index] /= norm }
        let range = quantization == .int8 ? unit.reduce(0) { $1.magnitude > $0 ? $1.magnitude : $0 } : Float(0)
        var record = head(range: range, norm: norm)
        switch quantization {
        case .none: record.append(floats: unit)
        case .int8:
            let scale = 127 / range
            var code = [UInt8](repeating: 0, count: unit.count)
            for index in unit.indices { code[index] = Self.byte(nearest: unit[index] * scale) }
            record += code
        case .binary:
            record += repeatElement(0, count: codeByteCount)
            for (index, component) in unit.enumerated() where component > 0 {
                record[Self.headByteCount + index / 8] |= 1 << (index % 8)
            }
        }
        return record
    }

    /// Returns the record for a code from a file.
    func record(code: Bytes, range: Float, norm: Float) -> [UInt8] {
        var record = head(range: range, norm: norm)
        record.append(code)
        guard quantization == .int8 else { return record }
        // No server writes −128, and the kernels differ on it.
        for offset in Self.headByteCount..<record.count where record[offset] == 0x80 { record[offset] = 0x81 }
        return record
    }

    /// Returns the vector that a record approximates. A binary one has the components 1 and −1.
    func vector(of record: Bytes) -> [Float] {
        let (code, range, norm) = (code(of: record), range(of: record), norm(of: record))
        return switch quantization {
        case .none: (0..<dimension).map { Float(bitPattern: code.word32(at: 4 * $0)) * norm }
        case .int8: (0..<dimension).map { Float(Int8(bitPattern: code[$0])) * range / 127 * norm }
        case .binary: (0..<dimension).map { code[$0 / 8] >> ($0 % 8) & 1 == 1 ? 1 : -1 }
        }
    }

    /// Adds four squares at a time, because another order would round differently.
    private static func sumOfSquares(_ vector: [Float]) -> Float {
        let end = vector.count / 4 * 4
        var sum: Float = 0
        for start in stride(from: 0, to: end, by: 4) {
            let (a, b, c, d) = (vector[start], vector[start + 1], vector[start + 2], vector[start + 3])
            sum += a * a + b * b + c * c + d * d
        }
        return vector[end...].reduce(sum) { $0 + $1 * $1 }
    }

    private func head(range: Float, norm: Float) -> [UInt8] {
        var record: [UInt8] = []
        record.reserveCapacity(recordByteCount)
        record.append(floats: [range, norm])
        return record
    }

    /// Rounds halves away from zero, without a call of `roundf`. NaN and numbers out of range give 0.
    @inline(__always)
    private static func byte(nearest number: Float) -> UInt8 {
        guard number.magnitude < 127.5 else { return 0 }
        return UInt8(truncatingIfNeeded: Int32(number + Float(signOf: number, magnitudeOf: Float(0.5).nextDown)))
    }
}

extension [UInt8] {
    /// Appends floats in the byte order of the processor, which is little-endian wherever Apus runs.
    mutating func append(floats: [Float]) { unsafe floats.withUnsafeBytes { unsafe append(contentsOf: $0) } }
}

extension Bytes {
    /// The little-endian floats in these bytes.
    var floats: [Float] {
        unsafe [Float](unsafeUninitializedCapacity: count / 4) { buffer, initializedCount in
            initializedCount = count / 4
            if let start = buffer.baseAddress { unsafe self[0..<4 * initializedCount].copy(to: start) }
        }
    }
}
