// The options of a VECTOR field, and the forms in which its vectors arrive.

internal import ApusCommands
internal import ApusJSON
internal import ApusKernels
internal import ApusKeyspace
internal import ApusProtocol
internal import ApusScatterGather
internal import ApusVectorSets

struct VectorSettings: Equatable {
    /// The raw values are those in RDB files.
    enum Element: Int, CaseIterable {
        case float32, float64, bfloat16, float16, int8, uint8

        var name: String { ["FLOAT32", "FLOAT64", "BFLOAT16", "FLOAT16", "INT8", "UINT8"][rawValue] }
        var byteCount: Int { [4, 8, 2, 2, 1, 1][rawValue] }
    }

    /// The options of HNSW.
    struct Graph: Equatable {
        var linkCount = 16
        var efConstruction = 200
        var efRuntime = 10
    }

    static let dimensions = 1...32_768
    static let parameterRange = 1...1_000_000

    let element: Element
    let dimension: Int
    let metric: VectorMeasure.Metric
    /// Nil for FLAT.
    let graph: Graph?
    /// Set for SVS-VAMANA, whose `graph` follows from it.
    var vamana: VamanaSettings?

    /// That of the results of queries.
    var exactMeasure: VectorMeasure {
        VectorMeasure(dimension: dimension, metric: metric, form: element == .float64 ? .doubles : .floats)
    }

    /// That of the index's copies. Short vectors take little room, and may be coordinates that need all their digits.
    var measure: VectorMeasure {
        dimension < 64 ? exactMeasure : VectorMeasure(dimension: dimension, metric: metric, form: .rounded)
    }

    var algorithmName: String { vamana != nil ? VamanaSettings.name : graph == nil ? "FLAT" : "HNSW" }
    var byteCount: Int { dimension * element.byteCount }
    /// The steps of one distance.
    var work: Int { 4 + measure.recordByteCount / 48 }

    /// Returns the little-endian elements in `blob`; nil if it has another length.
    func vector(of blob: Bytes) -> [Double]? {
        guard blob.count == byteCount else { return nil }
        var vector = [Double](repeating: 0, count: dimension)
        @inline(__always)
        func fill(_ component: (Int) -> Double) {
            var components = vector.mutableSpan
            for index in components.indices { components[index] = component(index) }
        }
        switch element {
        case .float32: fill { Double(Float(bitPattern: blob.word32(at: 4 &* $0))) }
        case .float64: fill { Double(bitPattern: blob.word64(at: 8 &* $0)) }
        case .bfloat16: fill { Double(Float(bitPattern: UInt32(blob.word16(at: 2 &* $0)) << 16)) }
        case .float16: fill { Double(Float16(bitPattern: blob.word16(at: 2 &* $0))) }
        case .int8: fill { Double(Int8(bitPattern: blob[$0])) }
        case .uint8: fill { Double(blob[$0]) }
        }
        return vector
    }

    /// Returns the numbers of a JSON array as a hash or a query would have them; nil if there are too few or too many.
    func vector(of numbers: [Double]) -> [Double]? {
        guard numbers.count == dimension else { return nil }
        return switch element {
        case .float64: numbers
        case .float32: numbers.map { Double(Float($0)) }
        case .bfloat16: numbers.map { Double(Float(bitPattern: (Float($0).bitPattern &+ 0x8000) & 0xFFFF_0000)) }
        case .float16: numbers.map { Double(Float16(Float($0))) }
        case .int8, .uint8: numbers.map { $0.rounded(.towardZero) }
        }
    }

    /// Returns the exact distance of the nearest valid vector of a document.
    ///
    /// - Parameter query: a record of `exactMeasure`.
    func distance(from query: Bytes, to property: Property, of document: StoredDocument) -> Double? {
        let measure = exactMeasure
        func distance(to vector: [Double]) -> Double {
            measure.record(of: vector).withBytes { measure.distance(query, $0) }
        }
        guard let (value, _) = document.field(property) else {
            return document.matches(property)?.compactMap { $0.numbers.flatMap(vector(of:)).map(distance) }.min()
        }
        return value.withBytes { blob in
            guard blob.count == byteCount else { return nil }
            let direct = element == .float32 ? measure.distance(query, floats: blob) : nil
            return direct ?? vector(of: blob).map(distance)
        }
    }
}

extension VectorMeasure {
    /// Compares a record of floats with a vector as a client has sent it, without making a record of that.
    ///
    /// - Returns: nil if the vector is too long or too short for sums of floats.
    fileprivate func distance(_ record: Bytes, floats: Bytes) -> Double? {
        guard metric == .cosine else { return distance(record, floats) }
        let squaredLength = Kernels.chosen.dotProduct(ofFloats: floats, floats)
        guard (1e-30...1e30).contains(squaredLength) else { return nil }
        let distance = Double(1 - Kernels.chosen.dotProduct(ofFloats: record, floats) / squaredLength.squareRoot())
        return distance.isNaN ? nil : max(0, distance)
    }
}

extension VectorMeasure.Metric {
    var name: String { ["L2", "IP", "COSINE"][rawValue] }
}

extension VectorSettings {
    init(_ outer: inout OptionReader) throws {
        let algorithm = try outer.word(for: "VECTOR").keyword
        var vamana = algorithm == VamanaSettings.name ? VamanaSettings() : nil
        guard algorithm == "FLAT" || algorithm == "HNSW" || vamana != nil else {
            throw SearchError.badArguments(for: "vector similarity algorithm", "Unknown argument")
        }
        var (words, graph) = (try outer.group(for: algorithm), algorithm == "HNSW" ? Graph() : nil)
        var (element, dimension, metric): (Element?, Int?, VectorMeasure.Metric?) = (nil, nil, nil)
        while !words.isAtEnd {
            let option = try words.word(for: algorithm).keyword
            let value = try words.word(for: option)
            switch option {
            case "TYPE": element = Element.allCases.first { $0.name == value.keyword }
            case "DISTANCE_METRIC": metric = VectorMeasure.Metric.allCases.first { $0.name == value.keyword }
            case "DIM": dimension = try value.integer(for: option, in: Self.dimensions)
            case _ where vamana != nil: try vamana?.set(option, to: value)
            case "M" where graph != nil: graph?.linkCount = try value.integer(for: option, in: Self.parameterRange)
            case "EF_CONSTRUCTION" where graph != nil:
                graph?.efConstruction = try value.integer(for: option, in: Self.parameterRange)
            case "EF_RUNTIME" where graph != nil:
                graph?.efRuntime = try value.integer(for: option, in: Self.parameterRange)
            case "EPSILON", "INITIAL_CAP", "BLOCK_SIZE": _ = try value.number(for: option)
            default: throw SearchError.unsupported("The option \(option) of \(algorithm)")
            }
        }
        guard let element, let dimension, let metric else {
            throw SearchError(
                "Missing mandatory parameter: a \(algorithm) index needs a valid TYPE, DIM and DISTANCE_METRIC"
            )
        }
        try vamana?.check()
        guard vamana == nil || element == .float32 || element == .float16 else {
            throw SearchError("Not supported data type is given. Expected: FLOAT16, FLOAT32")
        }
        vamana = vamana?.completed(dimension: dimension)
        self.init(element: element, dimension: dimension, metric: metric, graph: vamana?.graph ?? graph, vamana: vamana)
    }

    /// The words from which `init` makes these settings.
    var words: [String] {
        var options = ["TYPE", element.name, "DIM", "\(dimension)", "DISTANCE_METRIC", metric.name]
        if let vamana {
            options += vamana.words
        } else if let graph {
            options += ["M", "\(graph.linkCount)", "EF_CONSTRUCTION", "\(graph.efConstruction)"]
            options += ["EF_RUNTIME", "\(graph.efRuntime)"]
        }
        return [algorithmName, "\(options.count)"] + options
    }
}
