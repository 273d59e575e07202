// Changes the values that a path selects. A change that fails leaves the document as it was.

internal import ApusCommands
internal import ApusKeyspace
internal import ApusProtocol

/// Keeps a command's changes within the limits of documents.
struct Editor {
    /// Changes one value. Returns nil if it leaves the value alone. It must not throw after a change.
    typealias Change<Result> = (inout Piece, inout Work) throws(JSONError) -> Result?

    /// A change adds at most this much at each place.
    struct Growth {
        var byteCount = 0
        /// The levels of containers from the changed value down.
        var depth = 0
        var replacesDocument = false
    }

    var work: Work
    private let greatestDepth: Int
    private let greatestByteCount: Int
    private(set) var hasChanged = false

    init(for call: Call, _ document: borrowing Document) {
        work = Work(for: call, documentBytes: document.usedBytes)
        greatestDepth = call.greatestDocumentDepth
        greatestByteCount = call.host.isReplaying ? .max : call.longestString
    }

    mutating func locations(of query: PathQuery, in document: borrowing Document) throws(JSONError) -> [[PathStep]] {
        try query.locations(in: document.root.node, work: &work)
    }

    /// Like `locations`, without repetitions and without those inside others, and ordered from the end.
    mutating func outermost(of query: PathQuery, in document: borrowing Document) throws(JSONError) -> [[PathStep]] {
        let all = try locations(of: query, in: document)
        guard all.count > 1 else { return all }
        try work.spend(4 * all.count)
        var outermost: [[PathStep]] = []
        for location in all.sorted(by: { $0.lexicographicallyPrecedes($1, by: PathStep.precedes) })
        where outermost.last.map(location.starts(with:)) != true {
            outermost.append(location)
        }
        return outermost.reversed()
    }

    /// Returns a result for each location that exists, in their order. The deepest values change first, so that
    /// shifting the elements of an array does not spoil another location.
    mutating func change<Result>(
        _ locations: [[PathStep]],
        in document: inout Document,
        adding growth: Growth = Growth(),
        _ body: Change<Result>
    ) throws(JSONError) -> [Result?] {
        try check(growth, at: locations, in: document)
        guard locations.count > 1 else {
            guard let only = locations.first, let result = try change(only, in: &document, body) else { return [] }
            hasChanged = hasChanged || result != nil
            return [result]
        }
        var (copy, results) = (document, [Result?](repeating: nil, count: locations.count))
        for index in locations.indices.sorted(by: { locations[$0].count > locations[$1].count }) {
            results[index] = try change(locations[index], in: &copy, body) ?? nil
        }
        document = copy
        hasChanged = hasChanged || results.contains { $0 != nil }
        return results
    }

    /// Returns nil if the location does not exist.
    private mutating func change<Result>(
        _ location: [PathStep],
        in document: inout Document,
        _ body: Change<Result>
    ) throws(JSONError) -> Result?? {
        var (result, failure): (Result??, JSONError?) = (nil, nil)
        document.edit(at: location) { value in
            do throws(JSONError) { result = .some(try body(&value, &work)) } catch { failure = error }
        }
        if let failure { throw failure }
        return result
    }

    private mutating func check(_ growth: Growth, at locations: [[PathStep]], in document: borrowing Document)
        throws(JSONError)
    {
        // The growth at one place is an argument, which has been read already.
        if locations.count > 1 { try work.spend(locations.count * (8 + growth.byteCount / 32)) }
        guard growth.byteCount > 0 else { return }
        let keptByteCount = growth.replacesDocument ? 0 : document.usedBytes
        guard locations.count * growth.byteCount <= greatestByteCount - keptByteCount else { throw .tooLarge }
        if growth.depth > 0, locations.contains(where: { $0.count + growth.depth > greatestDepth }) { throw .tooDeep }
    }
}

extension PathStep {
    fileprivate static func precedes(_ one: PathStep, _ other: PathStep) -> Bool {
        switch (one, other) {
        case (.index(let one), .index(let other)): one < other
        case (.name(let one), .name(let other)): one.lexicographicallyPrecedes(other)
        case (.index, .name): true
        case (.name, .index): false
        }
    }
}

extension Call {
    /// Lets `body` change the document of `key` in place, and reports a change.
    ///
    /// - Parameter members: contain all that `body` changes.
    func edit<Result>(
        _ box: Box<Document>,
        of key: Key,
        within members: @autoclosure () -> [MemberPath],
        _ event: KeyEvent,
        _ body: (inout Editor, inout Document) throws(JSONError) -> Result
    ) throws(JSONError) -> Result {
        var editor = Editor(for: self, box.value)
        var outcome = Swift.Result<Result, JSONError>.failure(.noKey)
        keyspace(of: key).change(box) { document in
            do throws(JSONError) { outcome = .success(try body(&editor, &document)) } catch {
                outcome = .failure(error)
            }
        }
        if editor.hasChanged { keyspace(of: key).confineChange(to: members()) { didChange(key, event) } }
        if editor.hasChanged, editor.work.dependsOnDialect { propagateWhole(box.value, of: key) }
        return try outcome.get()
    }

    /// Records the new document in place of the command.
    func propagateWhole(_ document: Document, of key: Key) {
        if isRecorded { document.root.node.text.withBytes { propagate("JSON.SET", key, "$", $0) } }
    }

    /// Changes the values that `path` selects in the document of the first key, which must exist.
    func editEach<Result>(
        _ path: Path,
        _ event: KeyEvent,
        adding growth: Editor.Growth = Editor.Growth(),
        onlyRemoves: Bool = false,
        _ body: Editor.Change<Result>
    ) throws(JSONError) -> [Result?] {
        let key = key(1)
        guard let box = try findDocument(key) else { throw .noKey }
        let results = try edit(box, of: key, within: [path.query.member], event) {
            (editor, document) throws(JSONError) in
            try editor.change(try editor.locations(of: path.query, in: document), in: &document, adding: growth, body)
        }
        if !onlyRemoves, results.allSatisfy({ $0 == nil }), host.hasChangedPrimary { throw .command(.notStored) }
        return results
    }

    /// Replies with all results, or for a legacy path with the last one.
    func answer<Result>(_ results: [Result?], for path: Path, wanted: JSONType, _ write: (Result) -> Void)
        throws(JSONError)
    {
        guard path.isLegacy else { return reply.each(results, write) }
        guard let last = results.last(where: { $0 != nil }) ?? nil else { throw path.noMatch(wanted: wanted) }
        write(last)
    }
}
