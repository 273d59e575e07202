// The form of definitions in RDB files, which is that of Redis's module type `ft_index0`, and in the shared state.
//
// Apus writes version 23 (Redis Stack 7.4), or 25 (Redis 8.2) if an index has SVS-VAMANA.
// Version 28 (Redis 8.12) adds the compression of HNSW, which is left out: the index is built from the full vectors.
// "Text" is a string that ends with a zero.
//
//     name, flags, fields, HASH or JSON, prefixes, filter?, language field?, score field?, payload field?, score,
//     language, [INDEXALL], [stop words], [synonyms], timeout, aliases
//
// A shared entry is one byte with the version, and one definition. Apus 1.1 would read an entry with newer options,
// but drop those. So 128 is added to the version of such an entry, which that version refuses.

internal import ApusJSON
internal import ApusPersistence
internal import ApusProtocol
internal import ApusScatterGather
internal import ApusVectorSets

extension Definition {
    static let module = ModuleFormat(name: "ft_index0", encodings: 23...28)
    private static let markOfNewerOptions: UInt8 = 128

    private var leastVersion: Int { fields.contains { $0.vector?.vamana != nil } ? 25 : 23 }

    private enum Flag {
        /// These bits are set for the options that were not given.
        static let inverted = 0x53
        static let stopWords = 8
        static let synonyms = 0x100
        static let temporary = 0x200
        static let hasPhonetic = 0x400
        static let skipsScan = 0x1000
        static let hasAlias = 0x4000
        static let hasVector = 0x8000
        static let hasSuffixTrie = 0x1_0000
        static let hasShape = 0x4_0000
        static let hasNonEmpty = 0x8_0000
    }

    static func moduleData(of definitions: [Definition]) -> ModuleData {
        var writer = Writer(version: definitions.map(\.leastVersion).max() ?? 23)
        writer.write(definitions.count)
        for definition in definitions { definition.write(to: &writer) }
        return ModuleData(name: module.name, encoding: writer.version, fields: writer.encoder.bytes)
    }

    /// Returns the definitions, and for each one that needs what Apus lacks, the reason.
    static func read(_ data: ModuleData) throws -> (definitions: [Definition], problems: [String]) {
        try data.fields.withBytes { fields in
            var reader = try Reader(fields, version: data.encoding)
            var (definitions, problems) = ([Definition](), [String]())
            for _ in 0..<(try reader.number()) {
                let definition = try Definition(from: &reader)
                if let problem = reader.takeProblem(of: definition) {
                    problems.append(problem)
                } else {
                    definitions.append(definition)
                }
            }
            return (definitions, problems)
        }
    }

    var encoded: [UInt8] {
        var writer = Writer(version: leastVersion)
        write(to: &writer)
        return [UInt8(writer.version) | (hasNewerOptions ? Self.markOfNewerOptions : 0)] + writer.encoder.bytes
    }

    init(encoded: [UInt8]) throws {
        let version = Int((encoded.first ?? 0) & ~Self.markOfNewerOptions)
        self = try Array(encoded.dropFirst()).withBytes { try Definition(fields: $0, version: version) }
    }

    init(fields: Bytes, version: Int) throws {
        var reader = try Reader(fields, version: version)
        try self.init(from: &reader)
        if let problem = reader.takeProblem(of: self) { throw SearchError("ERR " + problem) }
    }

    // MARK: Writing

    private struct Writer {
        let version: Int
        var encoder = RDBEncoder(compresses: false)

        mutating func write(_ numbers: Int...) {
            for number in numbers { encoder.write(moduleNumber: UInt64(truncatingIfNeeded: number)) }
        }

        mutating func write(string: [UInt8]) {
            string.withBytes { encoder.write(moduleString: $0, compressing: false) }
        }
        mutating func write(text: [UInt8]) { write(string: text + [0]) }

        mutating func write(optional text: [UInt8]?) {
            write(text == nil ? 0 : 1)
            if let text { write(text: text) }
        }

        mutating func write(texts: [[UInt8]]) {
            write(texts.count)
            for text in texts { write(text: text) }
        }
    }

    private var flags: Int {
        let facts: [(Int, Bool)] = [
            (Flag.stopWords, stopWords != nil), (Flag.synonyms, !synonyms.isEmpty), (Flag.skipsScan, skipsInitialScan),
            (Flag.temporary, idleSeconds != nil),
            (Flag.hasPhonetic, fields.contains { $0.options.contains(.phonetic) }),
            (Flag.hasShape, fields.contains { $0.coordinateSystem != nil }),
            (Flag.hasAlias, fields.contains { $0.name != $0.identifier }),
            (Flag.hasVector, fields.contains { $0.vector != nil }),
            (Flag.hasSuffixTrie, fields.contains { $0.options.contains(.suffixTrie) }),
            (Flag.hasNonEmpty, fields.contains { ($0.isText || $0.isTag) && !$0.options.contains(.indexEmpty) }),
        ]
        return facts.reduce(options.rawValue ^ Flag.inverted) { $1.1 ? $0 | $1.0 : $0 }
    }

    private func write(to writer: inout Writer) {
        writer.write(text: name)
        writer.write(flags, fields.count)
        var (sortableCount, textCount) = (0, 0)
        for field in fields {
            write(field, sortPosition: sortableCount, textNumber: textCount, to: &writer)
            if field.options.contains(.sortable) { sortableCount += 1 }
            if field.isText { textCount += 1 }
        }
        writer.write(text: Array(isJSON ? "JSON" : "HASH"))
        writer.write(texts: prefixes)
        for text in [filter, languageField, scoreField, payloadField] { writer.write(optional: text) }
        writer.encoder.write(moduleDouble: score)
        writer.write(language.number)
        if writer.version >= 24 { writer.write(0) }
        if let stopWords {
            writer.write(stopWords.count)
            for word in stopWords { writer.write(string: word) }
        }
        if !synonyms.isEmpty { writer.write(synonyms.count) }
        for (word, groups) in sortedSynonyms {
            writer.write(text: word)
            writer.write(texts: groups)
        }
        writer.write(1000 * (idleSeconds ?? -1))  // Redis writes −1000 for an index that is not temporary.
        writer.write(texts: aliases)
    }

    private func write(_ field: Field, sortPosition: Int, textNumber: Int, to writer: inout Writer) {
        func writeHead(type: Int) {
            writer.write(text: field.name)
            writer.write(optional: field.identifier == field.name ? nil : field.identifier)
            writer.write(type, field.options.rawValue, field.options.contains(.sortable) ? sortPosition : -1)
        }
        switch field.kind {
        case .text(let weight):
            writeHead(type: 1)
            writer.write(textNumber)
            writer.encoder.write(moduleDouble: weight)
        case .numeric: writeHead(type: 2)
        case .geo: writeHead(type: 4)
        case .tag(let separator, let isCaseSensitive):
            writeHead(type: 8)
            writer.write(isCaseSensitive ? 7 : 6)
            writer.write(string: [separator ?? 0])
        case .vector(let settings):
            writeHead(type: 16)
            let isMultiple = isJSON && field.identifier.withBytes(JSONPath.init)?.isSingular == false
            write(settings, isMultiple: isMultiple, to: &writer)
        case .shape(let system):
            writeHead(type: 32)
            writer.write(system.rawValue)
        }
    }

    private func write(_ settings: VectorSettings, isMultiple: Bool, to writer: inout Writer) {
        writer.write(settings.byteCount)
        if let vamana = settings.vamana {
            writer.write(2, 3, vamana.trainingThreshold ?? VamanaSettings.thresholds.lowerBound)
        } else if settings.graph != nil {
            writer.write(2, 1, 0)
        } else {
            writer.write(0)
        }
        writer.write(settings.element.rawValue, settings.dimension, settings.metric.rawValue, isMultiple ? 1 : 0)
        if writer.version < 25 { writer.write(1024) }
        if let vamana = settings.vamana {
            writer.write(vamana.compression.rawValue, vamana.degree, vamana.constructionWindow)
            writer.write(vamana.reducedDimension ?? 0, vamana.searchWindow)
            writer.encoder.write(moduleDouble: vamana.epsilon)
        } else if let graph = settings.graph {
            writer.write(graph.linkCount, graph.efConstruction, graph.efRuntime)
            if writer.version >= 25 { writer.encoder.write(moduleDouble: 0.01) }
        } else if writer.version < 25 {
            writer.write(1024)
        }
    }

    // MARK: Reading

    private struct Reader {
        var decoder: RDBDecoder
        let version: Int
        /// An option of the last definition that Apus does not have.
        var lacking: String?

        init(_ fields: Bytes, version: Int) throws {
            guard Definition.module.encodings.contains(version) else {
                throw SearchError(
                    "the indexes have version \(version), and this server reads \(Definition.module.encodingsText)"
                )
            }
            decoder = RDBDecoder(fields, version: .redis7)
            self.version = version
        }

        mutating func takeProblem(of definition: Definition) -> String? {
            lacking.take().map { "the index '\(definition.name.shown)' needs \($0), which this server does not have" }
        }

        mutating func number(in range: ClosedRange<Int> = 0...Int(Int32.max)) throws -> Int {
            try decoder.readModuleNumber(in: range)
        }

        mutating func skip(_ count: Int) throws { for _ in 0..<count { _ = try decoder.readModuleNumber() } }
        mutating func double() throws -> Double { try decoder.readModuleDouble() }
        mutating func string() throws -> [UInt8] { try decoder.readModuleString().array }
        mutating func text() throws -> [UInt8] { try string().dropLast() }
        mutating func optionalText() throws -> [UInt8]? { try number() == 0 ? nil : try text() }

        /// Reads a number that stands for something. If Apus lacks that, the other indexes can still be read.
        mutating func known<Value>(_ subject: String, _ meaning: (Int) -> Value?) throws -> Value? {
            let number = Int(clamping: try decoder.readModuleNumber())
            let value = meaning(number)
            if value == nil { lacking = "\(subject) \(number)" }
            return value
        }

        /// Reads a count and so many items. The count decides no allocation.
        mutating func list<Item>(_ read: (inout Reader) throws -> Item) throws -> [Item] {
            var items: [Item] = []
            for _ in 0..<(try number()) { items.append(try read(&self)) }
            return items
        }

        mutating func field() throws -> Field {
            let name = try text()
            let (identifier, type, options) = (try optionalText() ?? name, try number(), try number())
            try skip(1)
            let known = Field.Options.names.reduce(type == 1 ? Field.Options.phonetic.rawValue : 0) {
                $0 | $1.option.rawValue
            }
            return Field(
                name: name,
                identifier: identifier,
                kind: try kind(type),
                options: .init(rawValue: options & known)
            )
        }

        private mutating func kind(_ type: Int) throws -> Field.Kind {
            switch type {
            case 1:
                try skip(1)
                return .text(weight: try double())
            case 2: return .numeric
            case 4: return .geo
            case 8:
                let (flags, separator) = (try number(), try string().first)
                return .tag(separator: separator == 0 ? nil : separator, isCaseSensitive: flags & 1 != 0)
            case 16: return .vector(try vectorSettings())
            case 32: return .shape(try known("the coordinate system", CoordinateSystem.init(rawValue:)) ?? .flat)
            default: throw SearchError.malformedIndex
            }
        }

        private mutating func vectorSettings() throws -> VectorSettings {
            try skip(1)
            var (algorithm, threshold) = (try number(), 0)
            if algorithm == 2 {
                algorithm = try number()
                threshold = Int(clamping: try decoder.readModuleNumber())
            }
            let element = try known("the type of vectors", VectorSettings.Element.init(rawValue:)) ?? .float32
            let dimension = try known("the dimension") { VectorSettings.dimensions.contains($0) ? $0 : nil } ?? 1
            let metric = try known("the metric", VectorMeasure.Metric.init(rawValue:)) ?? .allCases[0]
            try skip(version < 25 ? 2 : 1)
            var (graph, vamana): (VectorSettings.Graph?, VamanaSettings?) = (nil, nil)
            switch algorithm {
            case 0: try skip(version < 25 ? 1 : 0)
            case 1:
                let numbers = try (0..<3).map { _ in
                    min(max(1, try number(in: 0 ... .max)), VectorSettings.parameterRange.upperBound)
                }
                graph = .init(linkCount: numbers[0], efConstruction: numbers[1], efRuntime: numbers[2])
                if version >= 25 { _ = try double() }
                try skip((version >= 27 ? 1 : 0) + (version >= 28 ? 2 : 0))
            case 3:
                vamana = try vamanaSettings(threshold: threshold).completed(dimension: dimension)
                graph = vamana?.graph
            default: throw SearchError.malformedIndex
            }
            return VectorSettings(element: element, dimension: dimension, metric: metric, graph: graph, vamana: vamana)
        }

        /// A zero stands for the default.
        private mutating func vamanaSettings(threshold: Int) throws -> VamanaSettings {
            func parameter() throws -> Int? {
                let value = min(try number(in: 0 ... .max), VectorSettings.parameterRange.upperBound)
                return value == 0 ? nil : value
            }
            var settings = VamanaSettings()
            settings.trainingThreshold = VamanaSettings.thresholds.contains(threshold) ? threshold : nil
            settings.compression =
                try known("the compression", VamanaSettings.Compression.init(rawValue:)) ?? .uncompressed
            settings.degree = try parameter() ?? settings.degree
            settings.constructionWindow = try parameter() ?? settings.constructionWindow
            settings.reducedDimension = try parameter()
            settings.searchWindow = try parameter() ?? settings.searchWindow
            if case let epsilon = try double(), epsilon >= 0, epsilon.isFinite { settings.epsilon = epsilon }
            return settings
        }
    }

    private init(from reader: inout Reader) throws {
        self.init(name: try reader.text())
        let flags = try reader.number()
        options = Options(rawValue: (flags ^ Flag.inverted) & Options.names.reduce(0) { $0 | $1.option.rawValue })
        skipsInitialScan = flags & Flag.skipsScan != 0
        fields = try reader.list { try $0.field() }
        if fields.count(where: \.isText) > 32 { options.insert(.manyTextFields) }
        isJSON = try reader.text().isWord("JSON")
        prefixes = try reader.list { try $0.text() }
        filter = try reader.optionalText()
        languageField = try reader.optionalText()
        scoreField = try reader.optionalText()
        payloadField = try reader.optionalText()
        score = try reader.double()
        language = try reader.known("the language", Language.init(number:)) ?? .english
        try reader.skip(reader.version >= 24 ? 1 : 0)
        if flags & Flag.stopWords != 0 { stopWords = try reader.list { try $0.string() } }
        if flags & Flag.synonyms != 0 {
            let pairs = try reader.list { (try $0.text(), try $0.list { try $0.text() }) }
            synonyms = Dictionary(pairs) { $1 }
        }
        let milliseconds = Int(clamping: try reader.decoder.readModuleNumber())
        if flags & Flag.temporary != 0 { idleSeconds = min(milliseconds / 1000, Self.greatestIdleSeconds) }
        aliases = try reader.list { try $0.text() }
    }
}
