// The options of a VECTOR field, and the forms in which its vectors arrive.

internal import ApusProtocol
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
        var buildingBreadth = 200
        var searchingBreadth = 10
    }

    static let dimensions = 1...32_768
    static let breadths = 1...1_000_000

    let element: Element
    let dimension: Int
    let metric: VectorMeasure.Metric
    /// Nil for FLAT.
    let graph: Graph?

    var measure: VectorMeasure { VectorMeasure(dimension: dimension, metric: metric, usesDoubles: element == .float64) }
    var algorithmName: String { graph == nil ? "FLAT" : "HNSW" }
    var byteCount: Int { dimension * element.byteCount }
    /// The steps of one distance.
    var work: Int { 4 + measure.recordByteCount / 48 }

    /// Returns the stored form of the little-endian elements in `blob`; nil if it has another length.
    func record(of blob: Bytes) -> [UInt8]? {
        guard blob.count == byteCount else { return nil }
        if element == .float32, metric != .cosine { return blob.array }
        let vector = (0..<dimension).map { index -> Double in
            switch element {
            case .float32: Double(Float(bitPattern: blob.word32(at: 4 * index)))
            case .float64: Double(bitPattern: blob.word64(at: 8 * index))
            case .bfloat16: Double(Float(bitPattern: UInt32(blob.word16(at: 2 * index)) << 16))
            case .float16: Double(Float16(bitPattern: blob.word16(at: 2 * index)))
            case .int8: Double(Int8(bitPattern: blob[index]))
            case .uint8: Double(blob[index])
            }
        }
        return measure.record(of: vector)
    }

    /// Returns the stored form of the numbers of a JSON array; nil if there are too few or too many.
    func record(of numbers: [Double]) -> [UInt8]? {
        guard numbers.count == dimension else { return nil }
        // The same vector must have the same record in a hash and in a query.
        let rounded =
            switch element {
            case .float64: numbers
            case .float32: numbers.map { Double(Float($0)) }
            case .bfloat16: numbers.map { Double(Float(bitPattern: (Float($0).bitPattern &+ 0x8000) & 0xFFFF_0000)) }
            case .float16: numbers.map { Double(Float16(Float($0))) }
            case .int8, .uint8: numbers.map { $0.rounded(.towardZero) }
            }
        return measure.record(of: rounded)
    }
}

extension VectorMeasure.Metric {
    var name: String { ["L2", "IP", "COSINE"][rawValue] }
}

extension VectorSettings {
    init(_ outer: inout WordReader) throws {
        let algorithm = try outer.word(for: "VECTOR").keyword
        guard algorithm != "SVS-VAMANA" else { throw SearchError.unsupported(algorithm) }
        guard algorithm == "FLAT" || algorithm == "HNSW" else {
            throw SearchError.badArguments(for: "vector similarity algorithm", "Unknown argument")
        }
        var (words, graph) = (WordReader(try outer.list(for: algorithm)), algorithm == "HNSW" ? Graph() : nil)
        var (element, dimension, metric): (Element?, Int?, VectorMeasure.Metric?) = (nil, nil, nil)
        while !words.isAtEnd {
            let option = try words.word(for: algorithm).keyword
            let value = try words.word(for: option)
            switch option {
            case "TYPE": element = Element.allCases.first { $0.name == value.keyword }
            case "DISTANCE_METRIC": metric = VectorMeasure.Metric.allCases.first { $0.name == value.keyword }
            case "DIM": dimension = try value.integer(for: option, in: Self.dimensions)
            case "M" where graph != nil: graph?.linkCount = try value.integer(for: option, in: Self.breadths)
            case "EF_CONSTRUCTION" where graph != nil:
                graph?.buildingBreadth = try value.integer(for: option, in: Self.breadths)
            case "EF_RUNTIME" where graph != nil:
                graph?.searchingBreadth = try value.integer(for: option, in: Self.breadths)
            case "EPSILON", "INITIAL_CAP", "BLOCK_SIZE": _ = try value.number(for: option)
            default: throw SearchError.unsupported("The option \(option) of \(algorithm)")
            }
        }
        guard let element, let dimension, let metric else {
            throw SearchError(
                "Missing mandatory parameter: a \(algorithm) index needs a valid TYPE, DIM and DISTANCE_METRIC"
            )
        }
        self.init(element: element, dimension: dimension, metric: metric, graph: graph)
    }

    /// The words from which `init` makes these settings.
    var words: [String] {
        var options = ["TYPE", element.name, "DIM", "\(dimension)", "DISTANCE_METRIC", metric.name]
        if let graph {
            options += ["M", "\(graph.linkCount)", "EF_CONSTRUCTION", "\(graph.buildingBreadth)"]
            options += ["EF_RUNTIME", "\(graph.searchingBreadth)"]
        }
        return [algorithmName, "\(options.count)"] + options
    }
}
