// The errors of search. Those that libraries look for have the texts of Redis.

internal import ApusCommands
internal import ApusProtocol
internal import ApusScatterGather

typealias SearchError = TextError

extension TextError {
    static func unsupported(_ name: String) -> Self { Self("ERR \(name) is not supported") }
    static func badArguments(for name: String, _ reason: String) -> Self {
        Self("Bad arguments for \(name): \(reason)")
    }
    static func missingArgument(for name: String) -> Self {
        badArguments(for: name, "Expected an argument, but none provided")
    }
    static func unknownArgument(_ word: [UInt8]) -> Self { Self("Unknown argument `\(word.shown)`") }

    static let unknownIndex = Self("Unknown Index name")
    static let unknownCursor = Self("Cursor not found")
    static let droppedIndex = Self("The index was dropped while the cursor was idle")
    /// No reply: the work starts again on a thread of its own.
    static let takesLong = Self("ERR The query takes long")
    static let malformedIndex = Self("ERR The data of an index are malformed")
    static let timeout = Self("ERR Timeout limit was reached")
    static let replaced = Self("TRYAGAIN The index or its database was replaced during the query")
    static let otherDefinition = Self("TRYAGAIN A shard lacks this definition of the index")
    static let isBuilding = Self("ERR The index is still being built. FT.INFO shows the progress")
    static let isBusy = Self("TRYAGAIN A long command has borrowed a key of the index")
}

extension Result where Failure == SearchError {
    init(of body: () throws -> Success) {
        do { self = .success(try body()) } catch {
            let text = (error as? CommandError)?.message.map { "\($0)" }
            self = .failure(error as? SearchError ?? SearchError(text ?? "ERR \(error)"))
        }
    }
}

extension WireReader {
    /// Lends `body` a reader of a saved graph, or of a message about an index.
    static func readingIndex<Result>(_ bytes: Bytes, _ body: (inout WireReader) throws -> Result) throws -> Result {
        var reader = WireReader(bytes)
        do { return try body(&reader) } catch is MalformedMessage { throw SearchError.malformedIndex }
    }
}

extension [UInt8] {
    init(_ text: String) { self.init(text.utf8) }

    /// The beginning of a client's word, for an error.
    var shown: String { String(decoding: prefix(100), as: UTF8.self) }
}
