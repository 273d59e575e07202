// The values that an index takes from one document. If one of them is bad, the whole document stays out.

internal import ApusCommands
internal import ApusJSON
internal import ApusKeyspace
internal import ApusProtocol
internal import ApusVectorSets

struct ParsedDocument {
    enum Item {
        case text([UInt8])
        case number(Double)
        case place(GeoPosition)
        /// The stored form of a vector.
        case record([UInt8])
        /// The tail of a `ShapeTerm`.
        case shape([UInt8])
        /// An array without values. The field is not missing.
        case nothing
    }

    /// The limit for the text and the tags of a document.
    private static let byteLimit = 32 << 20

    /// In the order of the fields.
    private(set) var items: [(field: Int, item: Item)] = []
    private(set) var byteCount = 0
    private(set) var language: Language
    private(set) var score: Double?
    private(set) var payload: [UInt8]?
    /// The earliest expiry among the fields of a hash that were read.
    private(set) var fieldExpiry: Int64?
    /// Whether the index's FILTER keeps the document.
    private(set) var isWanted = true
    /// Why the document cannot be indexed.
    private(set) var failure: IndexFailure?
    private var shapeError: String?

    init(_ document: StoredDocument, _ schema: Schema) {
        language = schema.definition.language
        if let (condition, properties) = schema.filter {
            let row = Row(key: [], values: properties.map { value($0, of: document) })
            // As in Redis, a document with which the filter fails does not pass it.
            isWanted = failure != nil || (try? condition.evaluate(row, Budget(isQuick: false)))?.isTrue == true
            guard isWanted else { return }
        }
        items.reserveCapacity(schema.fields.count)
        for number in schema.fields.indices where !addField(number, of: document, schema) {
            guard failure == nil else { continue }
            failure = shapeError.map { IndexFailure($0) } ?? IndexFailure(field: number, of: document, schema)
            failure?.field = schema.fields[number].name
        }
        if byteCount > Self.byteLimit {
            failure = IndexFailure("The text and tags have more than \(Self.byteLimit) bytes")
        }
        if let property = schema.languageProperty, case .text(let name) = value(property, of: document) {
            language = Language(name: name) ?? language
        }
        if let property = schema.scoreProperty, let number = value(property, of: document).number {
            score = Float(number).isFinite ? Double(Float(number)) : nil
        }
        if let property = schema.payloadProperty, let text = value(property, of: document).string {
            payload = text.count <= Self.byteLimit ? text : nil
        }
    }

    private mutating func value(_ property: Property, of document: StoredDocument) -> Value {
        note(document.field(property)?.expiry)
        do { return try document.value(property) } catch {
            failure = IndexFailure("A path of the definition needs too much work, or has a pattern that is too large")
            return .missing
        }
    }

    private mutating func note(_ expiry: Int64?) { if let expiry { fieldExpiry = min(fieldExpiry ?? .max, expiry) } }

    /// This and the next functions return false for a bad value.
    private mutating func addField(_ number: Int, of document: StoredDocument, _ schema: Schema) -> Bool {
        let (kind, property) = (schema.fields[number].kind, schema.properties[number])
        guard schema.definition.isJSON else {
            guard let (value, expiry) = document.field(property) else { return true }
            note(expiry)
            return value.withBytes { add($0, to: number, kind) }
        }
        guard let matches = document.matches(property) else { return false }
        if case .vector(let settings) = kind { return addVectors(matches, to: number, settings) }
        return matches.allSatisfy { match in
            guard case .array = match.content else { return add(match.content, to: number, kind) }
            let elements = match.children
            if elements.isEmpty { items.append((number, .nothing)) }
            return elements.allSatisfy { add($0.content, to: number, kind) }
        }
    }

    private mutating func add(_ text: Bytes, to field: Int, _ kind: Field.Kind) -> Bool {
        let item: Item?
        switch kind {
        case .text, .tag:
            item = .text(text.array)
            byteCount += text.count + 1
        case .numeric: item = parseDouble(text).map(Item.number)
        case .geo: item = GeoPosition(text.array).map(Item.place)
        case .shape(let system):
            do {
                let tail = try ShapeTerm.tail(of: text, in: system)
                item = .shape(tail)
                byteCount += tail.count
            } catch {
                shapeError = "\(error)"
                return false
            }
        case .vector(let settings): item = settings.vector(of: text).map { .record(settings.measure.record(of: $0)) }
        }
        guard let item else { return false }
        items.append((field, item))
        return true
    }

    private mutating func add(_ content: JSONValue.Content, to field: Int, _ kind: Field.Kind) -> Bool {
        switch (content, kind) {
        case (.null, _): return true
        case (.string(let string), .text), (.string(let string), .tag), (.string(let string), .geo),
            (.string(let string), .shape):
            return string.withBytes { add($0, to: field, kind) }
        case (.boolean(let isTrue), .tag): return Array<UInt8>("\(isTrue)").withBytes { add($0, to: field, kind) }
        case (.number(let number), .numeric):
            items.append((field, .number(number)))
            return true
        default: return false
        }
    }

    private mutating func addVectors(_ matches: [JSONValue], to field: Int, _ settings: VectorSettings) -> Bool {
        matches.allSatisfy { match in
            if case .null = match.content { return true }
            guard let vector = match.numbers.flatMap(settings.vector(of:)) else { return false }
            items.append((field, .record(settings.measure.record(of: vector))))
            return true
        }
    }
}

extension GeoPosition {
    /// Reads a longitude and a latitude with a comma or a space between them.
    init?(_ text: [UInt8]) {
        let words = text.split(maxSplits: 2) { $0 == UInt8(ascii: ",") || $0.isSpace }
        guard words.count == 2, let longitude = Array(words[0]).number, let latitude = Array(words[1]).number else {
            return nil
        }
        self.init(checking: longitude, latitude)
    }

    init?(checking longitude: Double, _ latitude: Double) {
        guard Self.longitudes.contains(longitude), Self.latitudes.contains(latitude) else { return nil }
        self.init(longitude: longitude, latitude: latitude)
    }
}
