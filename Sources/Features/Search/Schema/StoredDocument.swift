// Reads the properties of a hash or a JSON document where it is stored.

internal import ApusJSON
internal import ApusKeyspace
internal import ApusProtocol
internal import ApusScatterGather

/// A field of a hash, or a path in a JSON document.
struct Property {
    static let keyName = Array<UInt8>("__key")
    /// Stands for the name of the key.
    static let key = Property(identifier: keyName, path: nil, isKey: true)

    let identifier: [UInt8]
    let path: JSONPath?
    let isKey: Bool
}

extension Property {
    init(_ identifier: [UInt8], isJSON: Bool) throws {
        self.init(identifier: identifier, path: isJSON ? identifier.withBytes(JSONPath.init) : nil, isKey: false)
        guard path != nil || !isJSON else { throw SearchError("Invalid JSONPath '\(identifier.shown)'") }
    }
}

/// It is valid until its keyspace changes.
struct StoredDocument {
    private enum Content {
        case hash(HashValue)
        case json(JSONValue)
    }

    private let key: Bytes
    private let content: Content
    /// In Unix milliseconds.
    private let now: Int64

    /// Nil if the entry has the other type, or any third one.
    init?(_ entry: Entry, in keyspace: Keyspace, isJSON: Bool) {
        if isJSON, let root = JSONValue(entry) {
            content = .json(root)
        } else if !isJSON, entry.type == .hash {
            content = .hash(HashValue(entry: entry, keyspace: keyspace))
        } else {
            return nil
        }
        key = entry.key
        now = keyspace.now
    }

    /// Returns the field of a hash, unless it has expired.
    func field(_ property: Property) -> (value: StringValue, expiry: Int64?)? {
        guard case .hash(let hash) = content, let found = property.identifier.withBytes(hash.findIncludingExpired),
            found.expiry ?? .max >= now
        else { return nil }
        return (found.value, found.expiry)
    }

    /// Returns the values at the path of a JSON document; nil if the path needs too much work.
    func matches(_ property: Property) -> [JSONValue]? {
        guard case .json(let root) = content, let path = property.path else { return [] }
        return path.values(in: root)
    }

    /// Returns the first value of a property.
    ///
    /// - Parameter budget: is told of each match before the next one is copied. The caller releases that memory.
    func value(_ property: Property, as form: Source.StoredForm = .text, _ budget: Budget? = nil) throws -> Value {
        if property.isKey { return .text(key.array) }
        guard property.path != nil else {
            return field(property).map { form.apply(to: .text($0.value.withBytes(\.array))) } ?? .missing
        }
        guard let matches = matches(property) else {
            throw SearchError("ERR A path needs too much work, or has a pattern that is too large")
        }
        guard let first = matches.first.map(Value.init) else { return .missing }
        guard form == .allMatches else { return form.apply(to: first) }
        var array: [UInt8] = []
        for text in matches.lazy.map(\.text) {
            try budget?.spend(10 + text.count / 8)
            try budget?.hold(1 + text.count)
            array.append(array.isEmpty ? 0x5B : 0x2C)
            array += text
        }
        array.append(0x5D)
        return .matches(first: first, array: array)
    }

    /// Returns the names and values of all fields in turn. A JSON document has the one field `$`.
    func allFields(hasAllMatches: Bool) -> [Value] {
        switch content {
        case .json(let root): return [.text([0x24]), .text(hasAllMatches ? [0x5B] + root.text + [0x5D] : root.text)]
        case .hash(let hash):
            var fields: [Value] = []
            fields.reserveCapacity(2 * hash.count)
            hash.forEach { name, value in
                fields.append(.text(name.withBytes(\.array)))
                fields.append(.text(value.withBytes(\.array)))
                return true
            }
            return fields
        }
    }
}

extension Value {
    fileprivate init(_ value: JSONValue) {
        switch value.content {
        case .null: self = .null
        case .boolean(let isTrue): self.init(isTrue)
        case .string(let string): self = .text(string)
        case .number(let number):
            let text = value.text
            let isUsual = number.magnitude < 0x1p53 && Value.number(number).string == text
            self = isUsual ? .number(number) : .literal(number, text: text)
        case .array, .object: self = .text(value.text)
        }
    }
}

extension Source.StoredForm {
    fileprivate func apply(to value: Value) -> Value {
        guard self == .normalized, let number = value.number else { return value }
        return .text(withDoubleText(number, \.array))
    }
}
