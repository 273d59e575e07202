// The form of definitions in RDB files, which is that of Redis's module type `ft_index0`, and in the shared state.
//
// Apus writes version 23 (Redis Stack 7.4), and reads 23 to 27 (Redis 8.10). "Text" is a string that ends with a zero.
//
//     name, flags, fields, HASH or JSON, prefixes, filter?, language field?, score field?, payload field?, score,
//     language, [INDEXALL], [stop words], [synonyms], timeout, aliases
//
// A shared entry is one byte with the version, and one definition.

internal import ApusJSON
internal import ApusPersistence
internal import ApusProtocol
internal import ApusScatterGather
internal import ApusVectorSets

extension Definition {
    static let moduleName = "ft_index0"
    private static let version = 23

    private enum Flag {
        /// These bits are set for the options that were not given.
        static let inverted = 0x53
        static let stopWords = 8
        static let synonyms = 0x100
        static let temporary = 0x200
        static let skipsScan = 0x1000
        static let hasAlias = 0x4000
        static let hasVector = 0x8000
        static let hasSuffixTrie = 0x1_0000
        static let hasNonEmpty = 0x8_0000
    }

    static func moduleData(of definitions: [Definition]) -> ModuleData {
        var writer = Writer()
        writer.write(definitions.count)
        for definition in definitions { definition.write(to: &writer) }
        return ModuleData(name: moduleName, encoding: version, fields: writer.encoder.bytes)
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
        var writer = Writer()
        write(to: &writer)
        return [UInt8(Self.version)] + writer.encoder.bytes
    }

    init(encoded: [UInt8]) throws {
        self = try Array(encoded.dropFirst()).withBytes { try Definition(fields: $0, version: Int(encoded.first ?? 0)) }
    }

    init(fields: Bytes, version: Int) throws {
        var reader = try Reader(fields, version: version)
        try self.init(from: &reader)
        if let problem = reader.takeProblem(of: self) { throw SearchError("ERR " + problem) }
    }

    // MARK: Writing

    private struct Writer {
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
        let facts = [
            (Flag.stopWords, stopWords != nil), (Flag.synonyms, !synonyms.isEmpty), (Flag.skipsScan, skipsInitialScan),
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
        if let stopWords {
            writer.write(stopWords.count)
            for word in stopWords { writer.write(string: word) }
        }
        if !synonyms.isEmpty { writer.write(synonyms.count) }
        for (word, groups) in sortedSynonyms {
            writer.write(text: word)
            writer.write(texts: groups)
        }
        writer.write(-1000)  // Redis writes this timeout for an index that is not temporary.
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
            writer.write(settings.byteCount)
            if settings.graph == nil { writer.write(0) } else { writer.write(2, 1, 0) }
            let isMultiple = isJSON && field.identifier.withBytes(JSONPath.init)?.isSingular == false
            writer.write(
                settings.element.rawValue,
                settings.dimension,
                settings.metric.rawValue,
                isMultiple ? 1 : 0,
                1024
            )
            guard let graph = settings.graph else { return writer.write(1024) }
            writer.write(graph.linkCount, graph.efConstruction, graph.efRuntime)
        }
    }

    // MARK: Reading

    private struct Reader {
        var decoder: RDBDecoder
        let version: Int
        /// An option of the last definition that Apus does not have.
        var lacking: String?

        init(_ fields: Bytes, version: Int) throws {
            guard (23...27).contains(version) else {
                throw SearchError("the indexes have version \(version), and this server reads 23 to 27")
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
            if options & 8 != 0 { lacking = "PHONETIC" }
            let known = Field.Options.names.reduce(0) { $0 | $1.option.rawValue }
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
            case 32:
                try skip(1)
                lacking = "GEOSHAPE"
                return .geo
            default: throw SearchError.malformedIndex
            }
        }

        private mutating func vectorSettings() throws -> VectorSettings {
            try skip(1)
            var algorithm = try number()
            if algorithm == 2 {
                algorithm = try number()
                try skip(1)
            }
            let element = try known("the type of vectors", VectorSettings.Element.init(rawValue:)) ?? .float32
            let dimension = try known("the dimension") { VectorSettings.dimensions.contains($0) ? $0 : nil } ?? 1
            let metric = try known("the metric", VectorMeasure.Metric.init(rawValue:)) ?? .allCases[0]
            try skip(version < 25 ? 2 : 1)
            var graph: VectorSettings.Graph?
            switch algorithm {
            case 0: try skip(version < 25 ? 1 : 0)
            case 1:
                let numbers = try (0..<3).map { _ in
                    min(max(1, try number(in: 0 ... .max)), VectorSettings.parameterRange.upperBound)
                }
                graph = .init(linkCount: numbers[0], efConstruction: numbers[1], efRuntime: numbers[2])
                if version >= 25 { _ = try double() }
                try skip(version >= 27 ? 1 : 0)
            default:
                try skip(5)
                _ = try double()
                lacking = "SVS-VAMANA"
            }
            return VectorSettings(element: element, dimension: dimension, metric: metric, graph: graph)
        }
    }

    private init(from reader: inout Reader) throws {
        self.init(name: try reader.text())
        let flags = try reader.number()
        options = Options(rawValue: (flags ^ Flag.inverted) & Options.names.reduce(0) { $0 | $1.option.rawValue })
        skipsInitialScan = flags & Flag.skipsScan != 0
        if flags & Flag.temporary != 0 { reader.lacking = "TEMPORARY" }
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
        try reader.skip(1)
        aliases = try reader.list { try $0.text() }
    }
}
