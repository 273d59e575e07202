// The values of the documents in a segment, by their numbers.

internal import ApusKeyspace
internal import ApusProtocol

struct NumberColumn {
    /// The first value of each document.
    private var values = DocumentValues<Double>()
    /// The further values of documents that have several, in the order of the documents.
    private(set) var others: [(document: Int, value: Double)] = []
    /// The documents that have a value, ordered by the first one.
    private var order: [UInt32] = []

    var isEmpty: Bool { values.isEmpty }
    var usedBytes: Int { values.usedBytes + others.usedBytes + order.usedBytes }

    subscript(document: Int) -> Double? {
        @inline(__always) get {
            let value = values[document]
            return value.isGap ? nil : value
        }
    }

    /// Documents must come in ascending order.
    mutating func add(_ value: Double, to document: Int) {
        guard document != values.lastDocument else { return others.append((document, value)) }
        values.append(value, for: document)
    }

    /// Appends the values of the documents to which `place` gives a new number.
    fileprivate mutating func append(_ other: NumberColumn, _ place: (Int) -> Int?) {
        other.values.forEach { document, value in if let new = place(document) { values.append(value, for: new) } }
        for (document, value) in other.others { if let new = place(document) { others.append((new, value)) } }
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
        values.finish()
        guard isSearched else { return }
        var pairs: [(Double, UInt32)] = []
        values.forEach { pairs.append(($1, UInt32($0))) }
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
    private var codes = DocumentValues<UInt32>()
    private var texts: StringIndex?

    var usedBytes: Int { codes.usedBytes + (texts?.usedBytes ?? 0) }
    /// One more than the greatest code.
    var codeCount: Int { (texts?.count ?? 0) + 1 }

    /// 0 if the document has no text.
    @inline(__always) func code(of document: Int) -> Int { Int(codes[document]) }

    func text(ofCode code: Int) -> Bytes? { code == 0 ? nil : texts?[code - 1] }
    subscript(document: Int) -> Bytes? { text(ofCode: code(of: document)) }

    /// Documents must come in ascending order. Only the first text of each counts.
    mutating func add(_ text: Bytes, to document: Int) {
        guard document != codes.lastDocument else { return }
        let texts = texts ?? StringIndex()
        codes.append(UInt32(texts.intern(text) + 1), for: document)
        self.texts = texts
    }

    /// Appends the texts of the documents to which `place` gives a new number.
    fileprivate mutating func append(_ other: TextColumn, _ place: (Int) -> Int?) {
        other.codes.forEach { document, code in
            if let new = place(document), let text = other.text(ofCode: Int(code)) { add(text, to: new) }
        }
    }

    mutating func finish() {
        codes.finish()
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
        let (start, ranks) = (facts.count, DocumentSet.Ranks(documents))
        func place(of document: Int) -> Int? { documents.contains(document) ? start + ranks[document] : nil }
        documents.forEach { facts.append(other.facts[$0]) }
        if !other.serials.isEmpty { documents.forEach { serials.append(other.serials[$0]) } }
        expiries.append(other.expiries, place)
        scores.append(other.scores, place)
        payloads.append(other.payloads, place)
        for field in numbers.indices {
            numbers[field].append(other.numbers[field], place)
            longitudes[field].append(other.longitudes[field], place)
            texts[field].append(other.texts[field], place)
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
