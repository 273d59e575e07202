// A definition that was checked, with what indexing and queries derive from it.

internal import ApusJSON
internal import ApusKeyspace
internal import ApusProtocol
internal import ApusScatterGather

/// A bit for each TEXT field.
typealias FieldMask = UInt128

final class Schema: Sendable {
    static let fieldLimit = 1024

    private static let usualStopWords = """
        a an and are as at be but by for if in into is it no not of on or such that the their then there these they this \
        to was will with
        """.split(separator: " ").map { Array($0.utf8) }

    let definition: Definition
    /// Equal on all nodes that have the same definition.
    let fingerprint: UInt64
    /// Whether a client could have created it. Only such a definition can be shared.
    let isWithinLimits: Bool
    /// Where the value of each field is.
    let properties: [Property]
    let languageProperty, scoreProperty, payloadProperty: Property?
    /// The FILTER, and the properties in the columns that it reads.
    let filter: (condition: Expression, properties: [Property])?
    /// The bit of each field; 0 unless it is an indexed TEXT field.
    let masks: [FieldMask]
    /// The fields that are indexed with stems.
    let stemmedFields: FieldMask
    /// The fields that are indexed with the sounds of their words.
    let phoneticFields: FieldMask
    /// The members of a JSON document that the index reads.
    private let members: [MemberPath]
    private let stopWords: Set<[UInt8]>
    private let longestStopWord: Int
    private let numbersByName: [[UInt8]: Int]
    /// The words of each group of synonyms.
    private let groups: [[UInt8]: [[UInt8]]]

    init(_ definition: Definition) throws {
        let (fields, isJSON, encoded) = (definition.fields, definition.isJSON, definition.encoded)
        try Self.check(definition)
        var (numbersByName, masks, next) = ([[UInt8]: Int](), [FieldMask](), FieldMask(1))
        for (number, field) in fields.enumerated() {
            guard numbersByName.updateValue(number, forKey: field.name) == nil else {
                throw SearchError("Duplicate field in schema - \(field.name.shown)")
            }
            masks.append(field.isText && !field.options.contains(.noIndex) ? exchange(&next, with: next << 1) : 0)
        }
        func property(_ identifier: [UInt8]) throws -> Property { try Property(identifier, isJSON: isJSON) }
        self.definition = definition
        self.numbersByName = numbersByName
        self.masks = masks
        isWithinLimits = (try? definition.checkLimits()) != nil
        fingerprint = encoded.withBytes(CRC64.checksum)
        properties = try fields.map { try property($0.identifier) }
        languageProperty = try definition.languageField.map(property)
        scoreProperty = try definition.scoreField.map(property)
        payloadProperty = try definition.payloadField.map(property)
        stemmedFields = zip(fields, masks).reduce(0) { $1.0.options.contains(.noStem) ? $0 : $0 | $1.1 }
        phoneticFields = zip(fields, masks).reduce(0) { $1.0.options.contains(.phonetic) ? $0 | $1.1 : $0 }
        stopWords = Set(definition.stopWords ?? Self.usualStopWords)
        longestStopWord = stopWords.lazy.map(\.count).max() ?? 0
        groups = definition.sortedSynonyms.reduce(into: [:]) { groups, synonym in
            for group in synonym.groups { groups[group, default: []].append(synonym.word) }
        }
        filter = try definition.filter.map { text in
            var properties: [Property] = []
            let condition = try ExpressionParser.parse(text, parameters: [:]) { name in
                properties.append(
                    name == Property.keyName
                        ? .key : try property(numbersByName[name].map { fields[$0].identifier } ?? name)
                )
                return properties.count - 1
            }
            return (condition, properties)
        }
        let others = [languageProperty, scoreProperty, payloadProperty].compactMap { $0 } + (filter?.properties ?? [])
        members = (properties + others).compactMap { $0.path?.member }
    }

    private static func check(_ definition: Definition) throws {
        guard definition.fields.count <= fieldLimit else {
            throw SearchError("Schema is limited to \(fieldLimit) fields")
        }
        guard definition.fields.count(where: \.isText) <= FieldMask.bitWidth else {
            throw SearchError("Schema is limited to \(FieldMask.bitWidth) TEXT fields")
        }
        if definition.fields.contains(where: { $0.coordinateSystem != nil }) { _ = try GeometryContext() }
        guard (0...1).contains(definition.score) else { throw SearchError("Invalid score") }
        for case .text(let weight) in definition.fields.map(\.kind) where weight.isNaN {
            throw SearchError.badArguments(for: "WEIGHT", "Expected a number from 0 to 65535")
        }
    }

    var fields: [Field] { definition.fields }

    func number(ofField name: [UInt8]) -> Int? { numbersByName[name] }

    func covers(_ key: Bytes) -> Bool { definition.prefixes.contains { $0.withBytes(key.starts(with:)) } }

    /// Whether a change within these members of a JSON document may change what the index has.
    func reads(anyOf changed: [MemberPath]) -> Bool {
        changed.contains { path in members.contains { zip($0, path).allSatisfy(==) } }
    }

    func isStopWord(_ word: ArraySlice<UInt8>) -> Bool {
        word.count <= longestStopWord && stopWords.contains(Array(word))
    }

    /// The other words in the groups of `word`.
    func synonyms(of word: [UInt8]) -> [[UInt8]] {
        guard !groups.isEmpty, let names = definition.synonyms[word] else { return [] }
        var known: Set = [word]
        return names.flatMap { groups[$0] ?? [] }.filter { known.insert($0).inserted }
    }
}
