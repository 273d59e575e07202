// At most one value for each document of a segment. Documents without a value take no room unless most have one.

internal import ApusKeyspace
internal import ApusProtocol

protocol ColumnValue: Sendable {
    /// Stands for no value.
    static var gap: Self { get }
    var isGap: Bool { get }
}

extension Double: ColumnValue {
    static var gap: Double { .nan }
    var isGap: Bool { isNaN }
}

extension UInt32: ColumnValue {
    static var gap: UInt32 { 0 }
    var isGap: Bool { self == 0 }
}

struct DocumentValues<Value: ColumnValue> {
    private var values: [Value] = []
    /// The document of each value, in ascending order. Empty if the place of a value is its document.
    private var documents: [UInt32] = []

    var isEmpty: Bool { values.isEmpty }
    var usedBytes: Int { values.usedBytes + documents.usedBytes }
    /// −1 if there is none.
    var lastDocument: Int { documents.last.map(Int.init) ?? values.count - 1 }

    subscript(document: Int) -> Value {
        @inline(__always) get {
            guard documents.isEmpty else { return search(document) }
            return document < values.count ? values[document] : .gap
        }
    }

    @inline(never)
    private func search(_ document: Int) -> Value {
        let place = documents.indices.partitioningIndex { documents[$0] >= document }
        return place < documents.count && documents[place] == document ? values[place] : .gap
    }

    mutating func append(_ value: Value, for document: Int) {
        assert(document > lastDocument, "documents must ascend")
        if !documents.isEmpty || document > values.count {
            if documents.isEmpty { documents = values.indices.map(UInt32.init) }
            documents.append(UInt32(document))
        }
        values.append(value)
    }

    /// Visits the values in the order of their documents.
    @inline(__always)
    func forEach(_ body: (_ document: Int, Value) -> Void) {
        for place in values.indices where !values[place].isGap {
            body(documents.isEmpty ? place : Int(documents[place]), values[place])
        }
    }

    /// Ends the additions. If a third of the documents have a value, their places are worth the gaps.
    mutating func finish() {
        if !documents.isEmpty, 3 * values.count > lastDocument {
            var dense = [Value](repeating: .gap, count: lastDocument + 1)
            forEach { dense[$0] = $1 }
            values = dense
            documents = []
        }
        values.fit()
        documents.fit()
    }
}
