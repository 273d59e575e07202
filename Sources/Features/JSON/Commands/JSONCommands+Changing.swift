// The commands that change numbers, booleans, strings and arrays. Each skips the values of other types.

internal import ApusCommands
internal import ApusKeyspace
internal import ApusProtocol

extension JSONCommands {
    // MARK: Scalars

    static let increment = calculating("json.numincrby", .add, "Adds a number to the numbers at a path of a document.")
    static let multiply = calculating("json.nummultby", .multiply, "Multiplies the numbers at a path of a document.")
    static let raise = calculating("json.numpowby", .power, "Raises the numbers at a path of a document to a power.")

    private static func calculating(_ name: StaticString, _ operation: Number.Operation, _ summary: String) -> Command {
        Command(
            name.description,
            summary,
            arity: .exactly(4),
            keys: .changedDocument,
            flags: .write,
            group: .json,
            since: "1.0.0",
            syntax: "<key:key> <path> <value:double>",
            running { call throws(JSONError) in
                let path = try call.path(2)
                let operand = try operand(call)
                let results = try call.editEach(path, .json(name)) { (value, _) throws(JSONError) -> Number? in
                    guard let result = try value.node.number?.applying(operation, operand) else { return nil }
                    value.text.removeAll(keepingCapacity: true)
                    value.text.append(number: result)
                    return result
                }
                try answer(numbers: results, for: path, call)
            }
        )
    }

    private static func operand(_ call: Call) throws(JSONError) -> Number {
        if let integer = parseInteger(call.arguments[3]) { return .integer(integer) }
        guard let number = try call.value(3).value.node.number else { throw .text("bad input number") }
        return number
    }

    private static func answer(numbers: [Number?], for path: Path, _ call: Call) throws(JSONError) {
        if call.reply.version == 3 { return call.reply.each(numbers, call.reply.number) }
        if path.isLegacy {
            return try call.answer(numbers, for: path, wanted: .number) { call.reply.bulk(bytes: Piece($0).text) }
        }
        var text: [UInt8] = []
        text.reserveCapacity(32)
        text.append(.arrayStart)
        for number in numbers {
            if text.count > 1 { text.append(.comma) }
            if let number { text.append(number: number) } else { text += "null".utf8 }
        }
        text.append(.arrayEnd)
        call.reply.bulk(bytes: text)
    }

    static let toggle = Command(
        "json.toggle",
        "Inverts the booleans at a path of a document.",
        arity: .exactly(3),
        keys: .changedDocument,
        flags: .write,
        group: .json,
        since: "2.0.0",
        syntax: "<key:key> <path>",
        running { call throws(JSONError) in
            let path = try call.path(2)
            let results = try call.editEach(path, .json("json.toggle")) { (value, _) throws(JSONError) -> Bool? in
                guard value.node.kind == .boolean else { return nil }
                value = Piece(canonical: "\(!value.node.isTrue)")
                return value.node.isTrue
            }
            try call.answer(results, for: path, wanted: .boolean) {
                if path.isLegacy { call.reply.bulk("\($0)") } else { call.reply.integer($0 ? 1 : 0) }
            }
        }
    )

    static let appendString = Command(
        "json.strappend",
        "Appends a JSON string to the strings at a path of a document.",
        arity: .atLeast(3),
        keys: .changedDocument,
        flags: [.write, .denyoom],
        group: .json,
        since: "1.0.0",
        syntax: "<key:key> [<path>] <value>",
        running { call throws(JSONError) in
            try call.requireArguments(atMost: 4)
            let path = call.arguments.count == 4 ? try call.path(2) : .legacyRoot
            let suffix = try call.value(call.arguments.count - 1).value.node
            let growth = Editor.Growth(byteCount: suffix.usedBytes)
            let results = try call.editEach(path, .json("json.strappend"), adding: growth) {
                (value, _) throws(JSONError) -> Int? in
                guard value.node.kind == .string else { return nil }
                guard suffix.kind == .string else { throw .wrongKind(expected: .string, found: suffix.kind) }
                value.appendString(suffix)
                return value.node.count
            }
            try call.answer(results, for: path, wanted: .string) { call.reply.integer($0) }
        }
    )

    // MARK: Arrays

    static let arrayAppend = Command(
        "json.arrappend",
        "Appends values to the arrays at a path of a document.",
        arity: .atLeast(4),
        keys: .changedDocument,
        flags: [.write, .denyoom],
        group: .json,
        since: "1.0.0",
        complexity: "O(N) where N is the size of the new values",
        syntax: "<key:key> <path> <value>...",
        running { call throws(JSONError) in try insert(from: 3, at: nil, call, .json("json.arrappend")) }
    )

    static let arrayInsert = Command(
        "json.arrinsert",
        "Inserts values before an index of the arrays at a path of a document.",
        arity: .atLeast(5),
        keys: .changedDocument,
        flags: [.write, .denyoom],
        group: .json,
        since: "1.0.0",
        complexity: "O(N) where N is the size of the new values",
        syntax: "<key:key> <path> <index:integer> <value>...",
        running { call throws(JSONError) in try insert(from: 4, at: try call.position(3), call, .json("json.arrinsert"))
        }
    )

    /// - Parameter index: nil for the end.
    private static func insert(from first: Int, at index: Int?, _ call: Call, _ event: KeyEvent) throws(JSONError) {
        let (path, values) = (try call.path(2), try call.values(first..<call.arguments.count))
        let elements = values.map(\.value)
        let growth = Editor.Growth(
            byteCount: elements.reduce(0) { $0 + $1.usedBytes },
            depth: 1 + values.reduce(0) { max($0, $1.depth) }
        )
        let results = try call.editEach(path, event, adding: growth) { (value, _) throws(JSONError) -> Int? in
            guard let count = value.elementCount else { return nil }
            let position = index.map { $0 < 0 ? $0 + count : $0 } ?? count
            guard (0...count).contains(position) else { throw .text("ERR index out of bounds") }
            value.insert(elements, at: position)
            return count + elements.count
        }
        try call.answer(results, for: path, wanted: .array) { call.reply.integer($0) }
    }

    static let arrayPop = Command(
        "json.arrpop",
        "Removes and returns an element of the arrays at a path of a document.",
        arity: .atLeast(2),
        keys: .changedDocument,
        flags: .write,
        group: .json,
        since: "1.0.0",
        syntax: "<key:key> [place{<path> [<index:integer>]}]",
        running { call throws(JSONError) in
            try call.requireArguments(atMost: 4)
            let (path, index) = (try call.path(2), try call.position(3) ?? -1)
            let results = try call.editEach(path, .json("json.arrpop"), onlyRemoves: true) {
                (value, work) throws(JSONError) -> [UInt8]? in
                guard let count = value.elementCount else { return nil }
                let step = PathStep.index(max(0, min(index < 0 ? index + count : index, count - 1)))
                var text: [UInt8] = []
                try value.node.child(step)?.write(to: &text, work: &work)
                value.removeChild(step)
                return text
            }
            try call.answer(results, for: path, wanted: .array) {
                if $0.isEmpty { call.reply.null() } else { call.reply.bulk(bytes: $0) }
            }
        }
    )

    static let arrayTrim = Command(
        "json.arrtrim",
        "Keeps only a range of the elements of the arrays at a path of a document.",
        arity: .exactly(5),
        keys: .changedDocument,
        flags: .write,
        group: .json,
        since: "1.0.0",
        complexity: "O(N) where N is the number of removed elements",
        syntax: "<key:key> <path> <start:integer> <stop:integer>",
        running { call throws(JSONError) in
            let (path, start, stop) = (try call.path(2), try call.position(3) ?? 0, try call.position(4) ?? 0)
            let results = try call.editEach(path, .json("json.arrtrim"), onlyRemoves: true) {
                (value, work) throws(JSONError) -> Int? in
                guard let count = value.elementCount else { return nil }
                // As in Redis, a stop before the array counts as 0.
                let end = min(count, max(0, stop < 0 ? stop + count : stop) + 1)
                let first = min(end, max(0, start < 0 ? start + count : start))
                try work.spend((count - (end - first)) / 16)
                value.removeElements(end..<count)
                value.removeElements(0..<first)
                return end - first
            }
            try call.answer(results, for: path, wanted: .array) { call.reply.integer($0) }
        }
    )
}

extension Piece {
    /// Nil if the value is no array.
    fileprivate var elementCount: Int? { node.kind == .array ? node.count : nil }
}
