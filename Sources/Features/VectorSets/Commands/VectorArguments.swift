// Vectors and numbers in the arguments of the commands on vector sets.

internal import ApusCommands
internal import ApusKeyspace
internal import ApusProtocol

extension Call {
    /// Returns the vector set of the first key, for a command that reads.
    func vectorSet() throws(CommandError) -> Box<VectorSet>? { try readBox(key(1), of: VectorSet.self) }
}

extension OptionReader {
    /// Reads `FP32 bytes` or `VALUES count number...`.
    mutating func vector(for call: Call) throws(CommandError) -> [Float] {
        let invalid = CommandError.text("ERR invalid vector specification")
        var vector: [Float] = []
        if take("FP32") {
            let bytes = try word(orThrow: invalid)
            guard bytes.count.isMultiple(of: 4), bytes.count <= 4 * VectorSpace.greatestDimension else { throw invalid }
            vector = bytes.floats
        } else if take("VALUES") {
            let count = try integer(in: 0...Int64(min(VectorSpace.greatestDimension, remainingCount)), orThrow: invalid)
            vector.reserveCapacity(count)
            for _ in 0..<count { vector.append(Float(try double(allowsHexadecimal: true, orThrow: invalid))) }
        }
        // Redis accepts infinite numbers and NaN, so its replica must.
        guard !vector.isEmpty, vector.allSatisfy(\.isFinite) || call.host.isReplaying else { throw invalid }
        return vector
    }

    mutating func number(in range: ClosedRange<Int>, _ error: StaticString) throws(CommandError) -> Int {
        try integer(in: Int64(range.lowerBound)...Int64(range.upperBound), orThrow: .text(error))
    }

    /// Reads the value of EF.
    mutating func ef() throws(CommandError) -> Int { try number(in: 1...1_000_000, "ERR invalid EF") }
}

extension VectorSet {
    func dimensionMismatch(_ count: Int) -> String {
        "ERR Vector dimension mismatch - got \(count) but set has \(space.dimension)"
    }

    /// The work of a search in the graph, in the units of `Call.prepareToVisit`.
    func searchWork(ef: Int) -> Int { min(count, ef * index.linkCount) * space.work }
}

extension Projection {
    func mismatch(_ count: Int) -> String {
        "ERR Input dimension mismatch for projection - got \(count) but projection expects \(inputDimension)"
    }
}

extension Neighbor {
    /// The similarity in replies: 1 for the same direction, and 0 for the opposite one.
    var score: Double { 1 - Double(distance) / 2 }
}
