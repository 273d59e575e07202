// The values of the documents in a segment, by their numbers. A column takes no room after its last value.

internal import ApusKeyspace
internal import ApusProtocol

struct NumberColumn {
    /// The first value of each document; NaN for none.
    private var values: [Double] = []
    /// The further values of documents that have several, in the order of the documents.
    private(set) var others: [(document: Int, value: Double)] = []
    /// The documents that have a value, ordered by the first one.
    private var order: [UInt32] = []

    var isEmpty: Bool { values.isEmpty }
    var usedBytes: Int { values.usedBytes + others.usedBytes + order.usedBytes }

    subscript(document: Int) -> Double? {
        @inline(__always) get { document < values.count && !values[document].isNaN ? values[document] : nil }
    }

    /// Documents must come in ascending order.
    mutating func add(_ value: Double, to document: Int) {
        assert(document >= values.count - 1, "documents must ascend")
        guard values.count <= document else { return others.append((document, value)) }
        while values.count < document { values.append(.nan) }
        values.append(value)
    }

    @inline(__always)
    func forEachValue(of document: Int, _ body: (Double) -> Void) {
        guard let first = self[document] else { return }
        body(first)
        var index = others.indices.partitioningIndex { others[$0].document >= document }
        while index < others.count, others[index].document == document {
            body(others[index].value)
            index += 1
        }
    }

    /// Ends the additions.
    ///
    /// - Parameter isSearched: whether `documents(in:)` will be called.
    mutating func finish(isSearched: Bool) {
        guard !isEmpty else { return }
        values.fit()
        guard isSearched else { return }
        let pairs = values.indices.lazy.filter { [values] in !values[$0].isNaN }.map { [values] in
            (values[$0], UInt32($0))
        }
        order = pairs.sorted { $0.0 < $1.0 }.map(\.1)
    }

    /// The documents whose first value is in the range.
    func documents(in range: ClosedRange<Double>) -> ArraySlice<UInt32> {
        let start = order.indices.partitioningIndex { values[Int(order[$0])] >= range.lowerBound }
        return order[start..<(start..<order.count).partitioningIndex { values[Int(order[$0])] > range.upperBound }]
    }
}

/// Each distinct text is stored once, and has a code.
struct TextColumn {
    private var codes: [UInt32] = []
    private var texts: StringIndex?

    var isEmpty: Bool { codes.isEmpty }
    var usedBytes: Int { codes.usedBytes + (texts?.usedBytes ?? 0) }
    /// One more than the greatest code.
    var codeCount: Int { (texts?.count ?? 0) + 1 }

    /// 0 if the document has no text.
    @inline(__always) func code(of document: Int) -> Int { document < codes.count ? Int(codes[document]) : 0 }

    func text(ofCode code: Int) -> Bytes? { code == 0 ? nil : texts?[code - 1] }
    subscript(document: Int) -> Bytes? { text(ofCode: code(of: document)) }

    /// Documents must come in ascending order. Only the first text of each counts.
    mutating func add(_ text: Bytes, to document: Int) {
        assert(document >= codes.count - 1, "documents must ascend")
        guard codes.count <= document else { return }
        let texts = texts ?? StringIndex()
        while codes.count < document { codes.append(0) }
        codes.append(UInt32(texts.intern(text) + 1))
        self.texts = texts
    }

    mutating func finish() {
        codes.fit()
        texts?.strings.fit()
    }
}

struct Columns {
    struct Facts {
        /// The number of words, each counted with the weight of its field.
        var length: UInt32
        var greatestFrequency: UInt16
        /// The hash slot, in a cluster.
        var slot: UInt16
    }

    var facts: [Facts] = []
    /// Ascending numbers that stay the same when segments merge. Empty unless the index has vectors.
    var serials: [UInt64] = []
    /// In Unix milliseconds.
    var expiries = NumberColumn()
    var scores = NumberColumn()
    var payloads = TextColumn()
    /// For each field: its numbers, its latitudes, or the labels of its vectors.
    var numbers: [NumberColumn]
    var longitudes: [NumberColumn]
    /// For each field, its sortable text.
    var texts: [TextColumn]

    init(fieldCount: Int) {
        numbers = Array(repeating: NumberColumn(), count: fieldCount)
        longitudes = numbers
        texts = Array(repeating: TextColumn(), count: fieldCount)
    }

    var usedBytes: Int {
        (numbers + longitudes + [expiries, scores]).reduce(facts.usedBytes + serials.usedBytes) { $0 + $1.usedBytes }
            + texts.reduce(payloads.usedBytes) { $0 + $1.usedBytes }
    }

    /// Appends the values of some documents of another segment.
    mutating func append(_ documents: DocumentSet, of other: Columns) {
        let start = facts.count
        func forEach(_ body: (_ old: Int, _ new: Int) -> Void) {
            var next = start
            documents.forEach { body($0, exchange(&next, with: next + 1)) }
        }
        func copy(_ source: NumberColumn, to target: inout NumberColumn) {
            if !source.isEmpty { forEach { old, new in source.forEachValue(of: old) { target.add($0, to: new) } } }
        }
        func copy(_ source: TextColumn, to target: inout TextColumn) {
            if !source.isEmpty { forEach { old, new in if let text = source[old] { target.add(text, to: new) } } }
        }
        documents.forEach { facts.append(other.facts[$0]) }
        if !other.serials.isEmpty { documents.forEach { serials.append(other.serials[$0]) } }
        copy(other.expiries, to: &expiries)
        copy(other.scores, to: &scores)
        copy(other.payloads, to: &payloads)
        for field in numbers.indices {
            copy(other.numbers[field], to: &numbers[field])
            copy(other.longitudes[field], to: &longitudes[field])
            copy(other.texts[field], to: &texts[field])
        }
    }

    /// Ends the additions.
    mutating func finish(_ fields: [Field]) {
        facts.fit()
        serials.fit()
        expiries.finish(isSearched: true)
        scores.finish(isSearched: false)
        payloads.finish()
        for (number, field) in fields.enumerated() {
            numbers[number].finish(isSearched: field.vector == nil && !field.options.contains(.noIndex))
            longitudes[number].finish(isSearched: false)
            texts[number].finish()
        }
    }
}
