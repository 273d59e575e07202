// The matrix with which REDUCE shortens the vectors of a set.

internal import ApusKeyspace

struct Projection {
    let inputDimension: Int
    let outputDimension: Int
    /// One column after the other, so that all outputs can be summed side by side.
    private let columns: [Float]

    /// The most numbers in a matrix that a client may ask for: 128 MiB.
    static let greatestSize = 1 << 25

    /// Creates the matrix of Redis: the first rows of a Walsh-Hadamard matrix, divided by √`inputDimension`.
    init(from inputDimension: Int, to outputDimension: Int) {
        let scale = 1 / Float(inputDimension).squareRoot()
        self.init(inputDimension, outputDimension) { ($0 & $1).nonzeroBitCount.isMultiple(of: 2) ? scale : -scale }
    }

    /// - Parameter rows: a row of `inputDimension` numbers for each output.
    init(rows: [Float], inputDimension: Int) {
        self.init(inputDimension, rows.count / inputDimension) { rows[$0 * inputDimension + $1] }
    }

    private init(_ inputDimension: Int, _ outputDimension: Int, _ number: (_ row: Int, _ column: Int) -> Float) {
        (self.inputDimension, self.outputDimension) = (inputDimension, outputDimension)
        columns = (0..<inputDimension * outputDimension).map { number($0 % outputDimension, $0 / outputDimension) }
    }

    var rows: [Float] { columns.indices.map { columns[$0 % inputDimension * outputDimension + $0 / inputDimension] } }
    var usedBytes: Int { columns.usedBytes }

    /// The work of `apply`, in the units of `Call.prepareToVisit`.
    var work: Int { columns.count / 128 }

    func apply(to vector: [Float]) -> [Float] {
        var result = [Float](repeating: 0, count: outputDimension)
        var sums = result.mutableSpan
        for (input, factor) in vector.enumerated() {
            let column = columns.span.extracting(input * outputDimension..<(input + 1) * outputDimension)
            for output in 0..<min(sums.count, column.count) { sums[output] += column[output] * factor }
        }
        return result
    }
}
