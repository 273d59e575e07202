// Why documents are missing from an index.

internal import ApusJSON
internal import ApusKeyspace
internal import ApusProtocol

struct IndexFailure {
    /// FT.INFO shows it as the last error.
    let summary: String
    /// Nil if no single field is at fault.
    var field: [UInt8]?
    let reason: String
}

extension IndexFailure {
    init(_ reason: String) { self.init(summary: reason, reason: reason) }

    /// Describes the bad value that a document has for a field.
    init(field number: Int, of document: StoredDocument, _ schema: Schema) {
        let (field, property) = (schema.fields[number], schema.properties[number])
        let found: String
        if let (value, _) = document.field(property) {
            found = value.withBytes { field.vector == nil ? "`\($0.beginning)`" : "\($0.count) bytes" }
        } else if let matches = document.matches(property) {
            found = matches.prefix(3).map { match in
                field.vector != nil && match.numbers != nil
                    ? "\(match.children.count) numbers" : "`\(match.text.shown)`"
            }
            .joined(separator: ", ")
        } else {
            found = "a path that needs too much work"
        }
        self.init(
            summary: "Invalid value for the \(field.typeName) field `\(field.name.shown)`",
            reason: "Expected \(field.expectation(isJSON: schema.definition.isJSON)), but found \(found)"
        )
    }
}

struct IndexFailures {
    static let listLength = 10

    private(set) var count = 0
    private(set) var last: (key: [UInt8], summary: String)?
    /// The latest failures of keys that were neither repaired nor removed, the oldest first. Times are Unix milliseconds.
    private(set) var open: [(key: [UInt8], time: Int64, failure: IndexFailure)] = []

    /// - Parameter failure: nil if the key is valid or gone.
    mutating func note(_ failure: IndexFailure?, of key: Bytes, at time: Int64) {
        if let place = open.firstIndex(where: { $0.key.withBytes(key.isEqual(to:)) }) { open.remove(at: place) }
        guard let failure else { return }
        let key = key.array
        count += 1
        last = (key, failure.summary)
        if open.count == Self.listLength { open.removeFirst() }
        open.append((key, time, failure))
    }

    /// Forgets the keys that have left the node or the database.
    mutating func forget(where isGone: (Bytes) -> Bool) { open.removeAll { $0.key.withBytes(isGone) } }
}

extension Field {
    fileprivate func expectation(isJSON: Bool) -> String {
        switch kind {
        case .text: "a string"
        case .tag: "a string or a boolean"
        case .numeric: "a number"
        case .shape: "a string with a POINT or a POLYGON"
        case .geo: "`longitude,latitude`"
        case .vector(let settings): isJSON ? "\(settings.dimension) numbers" : "\(settings.byteCount) bytes"
        }
    }
}

extension Bytes {
    fileprivate var beginning: String { self[0..<Swift.min(count, 100)].array.shown }
}
