// Lets other features read documents.

package import ApusKeyspace
package import ApusProtocol

/// A value in a document. It stays valid when the document changes.
package struct JSONValue {
    package enum Content {
        case null
        case boolean(Bool)
        case number(Double)
        case string([UInt8])
        case array, object
    }

    fileprivate let node: JSONNode

    fileprivate init(_ node: JSONNode) { self.node = node }

    /// The root of the entry's document; nil for another type of value.
    package init?(_ entry: Entry) {
        guard let box = entry.box(of: Document.self) else { return nil }
        node = box.value.root.node
    }

    package var content: Content {
        switch node.kind {
        case .null: .null
        case .boolean: .boolean(node.isTrue)
        case .integer, .number: .number(node.number?.double ?? 0)
        case .string: .string(node.withString(\.array))
        case .array: .array
        case .object: .object
        }
    }

    package var text: [UInt8] { node.text }
    package var children: [JSONValue] { node.children.map(JSONValue.init) }
    /// The elements of an array that has only numbers.
    package var numbers: [Double]? { node.numbers }
}

/// Threads may share it, because it never changes and owns all its bytes.
package struct JSONPath: @unchecked Sendable {
    private let query: PathQuery

    /// Nil if the text is no path.
    package init?(_ text: Bytes) {
        guard let path = try? Path(text) else { return nil }
        query = path.query
    }

    /// Whether it selects one value at most.
    package var isSingular: Bool { query.isSingular }

    /// The member that contains all values on which its result depends. A filter may look at the whole document.
    package var member: MemberPath {
        let hasFilter = query.segments.contains {
            $0.selectors.contains { if case .filter = $0 { true } else { false } }
        }
        return hasFilter ? [] : query.member
    }

    /// Returns nil if the path needs too much work.
    package func values(in root: JSONValue) -> [JSONValue]? {
        var work = Work(documentBytes: query.isSingular ? 0 : root.node.usedBytes, longestString: .max)
        return try? query.nodes(in: root.node, work: &work).map(JSONValue.init)
    }
}
