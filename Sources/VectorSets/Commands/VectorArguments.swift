// Vectors and numbers in the arguments of the commands on vector sets.

internal import ApusCommands
internal import ApusKeyspace
internal import ApusProtocol

extension Call {
    /// Returns the vector set of the first key, for a command that reads.
    func vectorSet() throws(CommandError) -> Box<VectorSet>? { try readBox(key(1), of: VectorSet.self) }

    /// Reads `FP32 bytes` or `VALUES count number...`, and moves `index` past it.
    func vector(at index: inout Int) throws(CommandError) -> [Float] {
        let invalid = CommandError.text("ERR invalid vector specification")
        guard index + 1 < arguments.count else { throw invalid }
        var vector: [Float] = []
        let (form, second) = (arguments[index], arguments[index + 1])
        index += 2
        if form.isWord("FP32") {
            guard second.count.isMultiple(of: 4), second.count <= 4 * VectorSpace.greatestDimension else {
                throw invalid
            }
            vector = second.floats
        } else if form.isWord("VALUES"), let count = parseInteger(second).map(Int.init),
            (0...min(VectorSpace.greatestDimension, arguments.count - index)).contains(count)
        {
            vector.reserveCapacity(count)
            for argument in index..<index + count {
                guard let number = parseDouble(arguments[argument], allowsHexadecimal: true) else { throw invalid }
                vector.append(Float(number))
            }
            index += count
        }
        // Redis accepts infinite numbers and NaN, so its replica must.
        guard !vector.isEmpty, vector.allSatisfy(\.isFinite) || host.isReplaying else { throw invalid }
        return vector
    }

    /// Returns an argument as a number from `range`.
    func number(_ index: Int, in range: ClosedRange<Int>, _ error: StaticString) throws(CommandError) -> Int {
        let bounds = Int64(range.lowerBound)...Int64(range.upperBound)
        return try integer(index, in: bounds, orThrow: .text(error), otherwise: .text(error))
    }

    /// Returns the argument after EF.
    func breadth(_ index: Int) throws(CommandError) -> Int { try number(index, in: 1...1_000_000, "ERR invalid EF") }
}

extension VectorSet {
    func dimensionMismatch(_ count: Int) -> String {
        "ERR Vector dimension mismatch - got \(count) but set has \(space.dimension)"
    }

    /// The work of a search in the graph, in the units of `Call.prepareToVisit`.
    func searchWork(breadth: Int) -> Int { min(count, breadth * index.linkCount) * space.work }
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
