// Collects the newest documents of an index, until they become a segment.
//
// It only logs each occurrence of a term. One sort by term then gives all lists of postings.

internal import ApusCommands
internal import ApusProtocol
internal import Glibc

/// Thread: the one that has locked the index.
final class SegmentBuilder {
    private struct Occurrence {
        let term: UInt32
        let document: UInt16
        let field: UInt16
        /// From 1 on; 0 for a term that is no word.
        let position: UInt32
        let weight: UInt16
    }

    /// The notes on a word that are not the number of its stem.
    private enum Note {
        static var unknown: Int32 { -1 }
        static var stopWord: Int32 { -2 }
        static var noStem: Int32 { -3 }
    }

    /// A phrase must not match across two values of one field.
    private static let gapBetweenValues: UInt32 = 100
    private static let shortestStemmedWord = 4

    private let schema: Schema
    private(set) var keys = StringIndex()
    private(set) var columns: Columns
    private var removed: Set<Int> = []
    private var terms = StringIndex()
    /// For each term; the stems are those in the language of the index.
    private var notes: [Int32] = []
    /// The term for the sound of each word in a PHONETIC field; nil for a word without one.
    private var sounds: [Int: Int?] = [:]
    private var occurrences: [Occurrence] = []
    private var tokenizer = Tokenizer()
    private var stemmers: [Stemmer] = []
    private var byteCount = 0
    private var position: UInt32 = 0

    init(_ schema: Schema) {
        self.schema = schema
        columns = Columns(fieldCount: schema.fields.count)
    }

    var count: Int { keys.count }
    /// A larger segment would take more than about a millisecond to finish.
    var isFull: Bool { count >= 1024 || occurrences.count > 12_000 || byteCount > 1 << 20 }

    func find(_ key: Bytes, hash: UInt64) -> Int? {
        keys.find(key, hash: hash).flatMap { removed.contains($0) ? nil : $0 }
    }
    func remove(_ document: Int) { removed.insert(document) }

    /// - Parameter labels: those of the document's vectors, in their order.
    func add(
        _ parsed: ParsedDocument,
        key: Bytes,
        hash: UInt64,
        slot: Int,
        expiry: Int64?,
        serial: UInt64?,
        labels: [Int]
    ) {
        assert(!isFull, "a full builder must be finished first")
        let document = count
        columns.facts.append(.init(length: 0, greatestFrequency: 1, slot: UInt16(slot)))
        if let serial { columns.serials.append(serial) }
        if let expiry { columns.expiries.add(Double(expiry), to: document) }
        if let score = parsed.score { columns.scores.add(score, to: document) }
        parsed.payload?.withBytes { columns.payloads.add($0, to: document) }
        var (labels, lastField) = (labels[...], -1)
        position = 0
        for (field, item) in parsed.items {
            assert(field >= lastField, "the items must be in the order of the fields")
            if field == lastField { position &+= Self.gapBetweenValues }
            noteMissing(min(lastField + 1, field)..<field)
            lastField = field
            switch item {
            case .text(let text): add(text, to: field, in: parsed.language)
            case .number(let number): columns.numbers[field].add(number, to: document)
            case .place(let place):
                columns.numbers[field].add(place.latitude, to: document)
                columns.longitudes[field].add(place.longitude, to: document)
            case .record: columns.numbers[field].add(Double(labels.removeFirst()), to: document)
            case .shape(let tail):
                if !schema.fields[field].options.contains(.noIndex) { log(Term.shapes(of: field) + tail) }
            case .nothing: break
            }
        }
        assert(labels.isEmpty, "each label needs a vector")
        noteMissing(lastField + 1..<schema.fields.count)
        keys.append(key, hash: hash)
        byteCount += key.count + parsed.byteCount + (parsed.payload?.count ?? 0)
    }

    private func noteMissing(_ fields: Range<Int>) {
        for field in fields where schema.fields[field].options.contains(.indexMissing) { log(Term.missing(field)) }
    }

    private func add(_ text: [UInt8], to number: Int, in language: Language) {
        let (kind, options) = (schema.fields[number].kind, schema.fields[number].options)
        if options.contains(.sortable) {
            // Earlier versions have stored definitions for JSON without UNF.
            (options.contains(.unnormalized) || schema.definition.isJSON ? text : text.lowered).withBytes {
                columns.texts[number].add($0, to: count)
            }
        }
        guard !options.contains(.noIndex) else { return }
        switch kind {
        case .text(let weight):
            if text.isEmpty, options.contains(.indexEmpty) { log(Term.empty(number)) }
            text.withBytes {
                addWords(of: $0, to: number, weight: weight, hasStems: !options.contains(.noStem), language)
            }
        case .tag(let separator, let isCaseSensitive):
            let all = isCaseSensitive ? text : text.lowered
            // The separator may be a capital letter.
            let tags = separator.map { text.split(separator: $0, omittingEmptySubsequences: false).map(\.trimmed) }
            guard let tags, tags.count > 1 else {
                return add(tag: tags == nil ? all[...] : all[...].trimmed, to: number)
            }
            for tag in tags { add(tag: isCaseSensitive ? tag : Array(tag).lowered[...], to: number) }
        case .numeric, .geo, .shape, .vector: break
        }
    }

    private func add(tag: ArraySlice<UInt8>, to field: Int) {
        if !tag.isEmpty || schema.fields[field].options.contains(.indexEmpty) { log(Term.tags(of: field) + tag) }
    }

    /// As in Redis, a word counts with the whole part of its field's weight, and a stem with a fifth of that.
    private func addWords(of text: Bytes, to field: Int, weight: Double, hasStems: Bool, _ language: Language) {
        let (ofWord, ofStem) = (UInt16(min(max(1, weight), 65_535)), UInt16(min(max(1, weight / 5), 65_535)))
        var length = Int(columns.facts[count].length)
        let hasSounds = schema.masks[field] & schema.phoneticFields != 0
        tokenizer.begin(language)
        while tokenizer.next(in: text) != nil {
            let word = tokenizer.term.withBytes(intern)
            if notes[word] == Note.unknown { notes[word] = note(on: tokenizer.term) }
            guard notes[word] != Note.stopWord else { continue }
            position &+= 1
            length += Int(ofWord)
            log(word, field: field, position: position, weight: ofWord)
            if hasSounds, let sound = sound(of: word) { log(sound, field: field, position: position, weight: ofWord) }
            guard hasStems else { continue }
            let stem = language == schema.definition.language ? notes[word] : stem(of: tokenizer.term, in: language)
            if stem >= 0 { log(Int(stem), field: field, position: position, weight: ofStem) }
        }
        columns.facts[count].length = UInt32(clamping: length)
    }

    private func note(on term: [UInt8]) -> Int32 {
        if schema.isStopWord(term.dropFirst()) { return Note.stopWord }
        return schema.stemmedFields == 0 ? Note.noStem : stem(of: term, in: schema.definition.language)
    }

    private func stem(of term: [UInt8], in language: Language) -> Int32 {
        guard term.count > Self.shortestStemmedWord else { return Note.noStem }
        if !stemmers.contains(where: { $0.language == language }) { stemmers.append(Stemmer(language)) }
        let stemmer = stemmers.first { $0.language == language }
        guard let stem = term.withBytes({ stemmer?.stem(of: $0[1..<$0.count]) }), !stem.elementsEqual(term.dropFirst())
        else { return Note.noStem }
        return Int32(([Term.stem] + stem).withBytes(intern))
    }

    private func sound(of word: Int) -> Int? {
        if let known = sounds[word] { return known }
        let text = terms[word][1..<terms[word].count]
        let code = text.count < Metaphone.shortestIndexedWord ? nil : Metaphone.code(of: text)
        let sound = code.map { ([Term.sound] + $0).withBytes(intern) }
        sounds[word] = .some(sound)
        return sound
    }

    private func intern(_ term: Bytes) -> Int {
        let number = terms.intern(term)
        if number == notes.count { notes.append(Note.unknown) }
        return number
    }

    private func log(_ term: [UInt8]) { log(term.withBytes(intern), field: 0, position: 0, weight: 0) }

    @inline(__always)
    private func log(_ term: Int, field: Int, position: UInt32, weight: UInt16) {
        occurrences.append(
            Occurrence(
                term: UInt32(term),
                document: UInt16(count),
                field: UInt16(field),
                position: position,
                weight: weight
            )
        )
    }

    // MARK: Finishing

    /// Returns the documents as a segment, and begins the next one.
    func finish() -> Portion {
        let (sortedTerms, writer, positions) = (StringTable(), PostingWriter(), ByteBuffer())
        let (order, starts) = groupByTerm()
        let (masks, hasFrequencies) = (schema.masks, !schema.definition.options.contains(.noFrequencies))
        for term in sortedTermNumbers() where starts[term] < starts[term + 1] {
            var index = starts[term]
            while index < starts[term + 1] {
                let document = Int(occurrences[Int(order[index])].document)
                var (frequency, fields, last): (Int, FieldMask, UInt32) = (0, 0, 0)
                while index < starts[term + 1], case let next = occurrences[Int(order[index])],
                    next.document == document
                {
                    if next.position != 0 { positions.append(varint: next.position &- last) }
                    frequency += Int(next.weight)
                    fields |= masks[Int(next.field)]
                    last = next.position
                    index += 1
                }
                frequency = hasFrequencies ? min(frequency, Int(Int32.max)) : 1
                let length = Int(columns.facts[document].length)
                writer.add(document, frequency: frequency, length: length, fields: fields, positions: positions.bytes)
                positions.removeAll()
                columns.facts[document].greatestFrequency = max(
                    columns.facts[document].greatestFrequency,
                    UInt16(clamping: frequency)
                )
            }
            sortedTerms.append(terms[term])
            writer.endList()
        }
        let values = exchange(&columns, with: Columns(fieldCount: schema.fields.count))
        var portion = Portion(Segment(keys: keys, terms: sortedTerms, writer, columns: values, schema))
        for document in removed { portion.remove(document) }
        keys = StringIndex()
        terms = StringIndex()
        removed = []
        notes = []
        sounds = [:]
        occurrences = []
        byteCount = 0
        return portion
    }

    /// Returns the indices of the occurrences, ordered by term, and where those of each term start.
    private func groupByTerm() -> (order: [UInt32], starts: [Int]) {
        var starts = [Int](repeating: 0, count: terms.count + 2)
        for occurrence in occurrences { starts[Int(occurrence.term) + 2] += 1 }
        for index in starts.indices.dropFirst() { starts[index] += starts[index - 1] }
        var order = [UInt32](repeating: 0, count: occurrences.count)
        for (index, occurrence) in occurrences.enumerated() {
            order[starts[Int(occurrence.term) + 1]] = UInt32(index)
            starts[Int(occurrence.term) + 1] += 1
        }
        return (order, starts)
    }

    /// Most comparisons need only the first eight bytes, as one number.
    private func sortedTermNumbers() -> [Int] {
        let table = terms.strings
        var heads = (0..<table.count).map { number in
            let term = table[number]
            return (
                head: (0..<8).reduce(UInt64(0)) { $0 << 8 | UInt64($1 < term.count ? term[$1] : 0) }, number: number
            )
        }
        heads.sort { $0.head != $1.head ? $0.head < $1.head : table[$0.number].precedes(table[$1.number]) }
        return heads.map(\.number)
    }
}
