// The feature of JSON documents, and what its commands share.

public import ApusCommands
internal import ApusKeyspace
internal import ApusProtocol

extension Feature {
    public static let json = Feature(
        commands: JSONCommands.all,
        valueTypes: [Document.self],
        module: Module("ReJSON", version: 80800, isAlwaysListed: true)
    )
}

extension Command.Group {
    static let json = Self("json")
}

enum JSONCommands {
    static let all = [
        set, setSeveral, merge, delete, forget, clear,
        get, getSeveral, type, stringLength, arrayLength, objectLength, objectKeys, arrayIndex, resp, debug,
        increment, multiply, raise, toggle, appendString, arrayAppend, arrayInsert, arrayPop, arrayTrim,
    ]

    /// Returns the body of a command. `body` must not reply before its last error.
    @inline(__always)
    static func running(_ body: @escaping @Sendable (Call) throws(JSONError) -> Void) -> Command.Body {
        { call throws(CommandError) in
            do throws(JSONError) { try body(call) } catch { try error.answer(to: call.reply) }
        }
    }
}

extension KeySpecification {
    static let readDocument = one(at: 1, [.readOnly, .access])
    static let changedDocument = one(at: 1, [.readWrite, .access, .update])
}

extension KeyEvent {
    static func json(_ name: StaticString) -> Self { Self(name, letter: UInt8(ascii: "d")) }
}

extension Call {
    /// The path at `index`, or the legacy root if the arguments end before it.
    func path(_ index: Int) throws(JSONError) -> Path {
        guard index < arguments.count else { return .legacyRoot }
        try prepare(forSteps: arguments[index].count)
        do { return try Path(arguments[index]) } catch {
            guard host.isReplaying else { throw error }
            return try Path(arguments[index], isForeign: true)
        }
    }

    /// The arguments at `indices` as JSON.
    func values(_ indices: some Sequence<Int>) throws(JSONError) -> [JSONParser.Parsed] {
        try prepare(forSteps: indices.reduce(0) { $0 + 4 + arguments[$1].count / 16 })
        return try indices.map { (index) throws(JSONError) in try value(index) }
    }

    func value(_ index: Int) throws(JSONError) -> JSONParser.Parsed {
        try prepare(forSteps: arguments[index].count / 16)
        return try JSONParser.read(arguments[index], greatestDepth: greatestDocumentDepth)
    }

    var greatestDocumentDepth: Int { host.isReplaying ? Document.greatestForeignDepth : Document.greatestDepth }

    /// The integer at `index`, limited so that sums with counts cannot overflow; nil if the arguments end before it.
    func position(_ index: Int) throws(JSONError) -> Int? {
        guard index < arguments.count else { return nil }
        guard let integer = parseInteger(arguments[index]) else { throw .text("Couldn't parse as integer") }
        return Int(min(max(integer, -1 << 60), 1 << 60))
    }

    func requireArguments(atMost count: Int) throws(JSONError) {
        if arguments.count > count { throw .command(.wrongArity) }
    }

    func readDocument(_ key: Key) throws(JSONError) -> JSONNode? {
        do { return try readBox(key, of: Document.self)?.value.root.node } catch { throw .wrongType }
    }

    func findDocument(_ key: Key) throws(JSONError) -> Box<Document>? {
        do { return try findBox(key, of: Document.self) } catch { throw .wrongType }
    }

    /// Announces work that does not count towards the limit of a path.
    func prepare(forSteps count: Int) throws(JSONError) {
        do { try prepareToVisit(count) } catch { throw .command(error) }
    }
}

extension ReplyBuffer {
    func bulk(bytes: [UInt8]) { bytes.withBytes { bulk($0) } }

    func number(_ number: Number) {
        switch number {
        case .integer(let value): integer(value)
        case .double(let value): double(value)
        }
    }

    /// Writes an array with a null for each missing result.
    func each<Result>(_ results: [Result?], _ write: (Result) -> Void) {
        array(results.count)
        for result in results { if let result { write(result) } else { null() } }
    }
}
