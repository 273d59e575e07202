// The options of SVS-VAMANA. The graph of HNSW serves such a field, so those of compression are only kept.

internal import ApusScatterGather

struct VamanaSettings: Equatable {
    /// The raw values are those in RDB files.
    enum Compression: Int, CaseIterable {
        case uncompressed = 0
        case scalar = 1
        case lvq4 = 4
        case lvq8 = 8
        case lvq4x4 = 0x404
        case lvq4x8 = 0x804
        case leanVec4x8 = 0x1_0804
        case leanVec8x8 = 0x1_0808

        var name: String {
            switch self {
            case .uncompressed: "NO_COMPRESSION"
            case .scalar: "GlobalSQ8"
            case .lvq4: "LVQ4"
            case .lvq8: "LVQ8"
            case .lvq4x4: "LVQ4x4"
            case .lvq4x8: "LVQ4x8"
            case .leanVec4x8: "LeanVec4x8"
            case .leanVec8x8: "LeanVec8x8"
            }
        }

        var reducesDimensions: Bool { self == .leanVec4x8 || self == .leanVec8x8 }
    }

    static let name = "SVS-VAMANA"
    static let thresholds = 1024...Int(Int32.max)

    var degree = 32
    var constructionWindow = 200
    var searchWindow = 10
    var epsilon = 0.01
    var compression = Compression.uncompressed
    /// Nil without a compression.
    var trainingThreshold: Int?
    /// Nil unless the compression reduces the dimensions.
    var reducedDimension: Int?

    /// On its lowest level, HNSW gives a node twice as many links as M says.
    var graph: VectorSettings.Graph {
        .init(linkCount: (degree + 1) / 2, efConstruction: constructionWindow, efRuntime: searchWindow)
    }

    mutating func set(_ option: String, to value: [UInt8]) throws {
        func parameter() throws -> Int { try value.integer(for: option, in: VectorSettings.parameterRange) }
        switch option {
        case "GRAPH_MAX_DEGREE": degree = try parameter()
        case "CONSTRUCTION_WINDOW_SIZE": constructionWindow = try parameter()
        case "SEARCH_WINDOW_SIZE": searchWindow = try parameter()
        case "REDUCE": reducedDimension = try parameter()
        case "TRAINING_THRESHOLD": trainingThreshold = try value.integer(for: option, in: Self.thresholds)
        case "EPSILON":
            epsilon = try value.number(for: option)
            guard epsilon >= 0, epsilon.isFinite else {
                throw SearchError.badArguments(for: option, "Expected a number that is not negative")
            }
        case "COMPRESSION":
            guard let named = Compression.allCases.first(where: { $0.name.uppercased() == value.keyword }) else {
                throw SearchError.badArguments(for: option, "Unknown argument")
            }
            compression = named
        default: throw SearchError.unsupported("The option \(option) of \(Self.name)")
        }
    }

    /// Throws if the options of a client do not fit together.
    func check() throws {
        guard trainingThreshold == nil || compression != .uncompressed else {
            throw SearchError("TRAINING_THRESHOLD is irrelevant when compression was not requested")
        }
        guard reducedDimension == nil || compression.reducesDimensions else {
            throw SearchError("REDUCE is irrelevant when compression is not of type LeanVec")
        }
    }

    /// Gives the compression the options that it needs, and no others.
    func completed(dimension: Int) -> VamanaSettings {
        var settings = self
        settings.trainingThreshold = compression == .uncompressed ? nil : trainingThreshold ?? 10_240
        settings.reducedDimension = compression.reducesDimensions ? reducedDimension ?? max(1, dimension / 2) : nil
        return settings
    }

    /// The words from which `set` makes these settings.
    var words: [String] {
        let options: [(name: String, value: String?)] = [
            ("GRAPH_MAX_DEGREE", "\(degree)"), ("CONSTRUCTION_WINDOW_SIZE", "\(constructionWindow)"),
            ("SEARCH_WINDOW_SIZE", "\(searchWindow)"), ("EPSILON", "\(epsilon)"),
            ("COMPRESSION", compression == .uncompressed ? nil : compression.name),
            ("TRAINING_THRESHOLD", trainingThreshold?.description), ("REDUCE", reducedDimension?.description),
        ]
        return options.flatMap { name, value in value.map { [name, $0] } ?? [] }
    }
}
