// The values in the rows of a result, and the form in which they travel between nodes.

internal import ApusProtocol

enum Value: Hashable, Sendable {
    /// The row lacks the column. A reply leaves it out.
    case missing
    case null
    case number(Double)
    case text([UInt8])
    case list([Value])
    /// A number of a JSON document whose text is not the usual one. It may have more digits than a double.
    indirect case literal(Double, text: [UInt8])
    /// The matches of a JSON path. A reply shows their array, and steps compute with the first.
    indirect case matches(first: Value, array: [UInt8])

    init(_ isTrue: Bool) { self = .number(isTrue ? 1 : 0) }
    init(_ integer: Int) { self = .number(Double(integer)) }

    var isAbsent: Bool {
        switch self {
        case .missing, .null: true
        case .number, .text, .list, .literal: false
        case .matches(let first, _): first.isAbsent
        }
    }

    /// The value with which steps compute.
    var plain: Value {
        switch self {
        case .literal(let number, _): .number(number)
        case .matches(let first, _): first.plain
        case .missing, .null, .number, .text, .list: self
        }
    }

    /// Equal for the values of one group. Large integers differ in digits that a double lacks.
    var identity: Value {
        switch self {
        case .literal(let number, let text): number.magnitude < 0x1p53 ? .number(number) : .text(text)
        case .matches(let first, _): first.identity
        case .missing, .null, .number, .text, .list: self
        }
    }

    /// The value as a number, also if it is the text of one.
    var number: Double? {
        switch self {
        case .number(let number), .literal(let number, _): number
        case .text(let text): text.number
        case .matches(let first, _): first.number
        case .missing, .null, .list: nil
        }
    }

    /// The value as a text, also if it is a number.
    var string: [UInt8]? {
        switch self {
        case .text(let text), .literal(_, let text): text
        case .matches(let first, _): first.string
        case .number(let number):
            number.isNaN
                ? Array("-nan")
                : Int64(exactly: number).map { withIntegerText($0, \.array) } ?? withShortText(number, \.array)
        case .missing, .null, .list: nil
        }
    }

    /// The text in a reply.
    var shown: [UInt8]? { if case .matches(_, let array) = self { array } else { string } }

    /// A list, or the value alone.
    var elements: [Value] { if case .list(let elements) = self { elements } else { [self] } }

    var isTrue: Bool {
        switch self {
        case .missing, .null: false
        case .number(let number): number != 0
        case .text(let text): !text.isEmpty
        case .list(let elements): !elements.isEmpty
        case .literal, .matches: plain.isTrue
        }
    }

    /// About its memory.
    var byteCount: Int {
        switch self {
        case .text(let text): 48 + text.count
        case .list(let elements): elements.reduce(48) { $0 + $1.byteCount }
        case .missing, .null, .number: 16
        case .literal(_, let text): 80 + text.count
        case .matches(let first, let array): 80 + first.byteCount + array.count
        }
    }

    /// Orders all values: numbers first, then texts, then lists. Absent values and NaN come last in both directions.
    ///
    /// - Returns: a negative number if this value comes first, and zero if the two are equal.
    func order(_ other: Value, isAscending: Bool = true) -> Int {
        let (own, theirs) = (rank, other.rank)
        guard own < 3, theirs < 3 else { return own - theirs }
        let order =
            switch (self, other) {
            case (.number(let one), .number(let two)): one < two ? -1 : one > two ? 1 : 0
            case (.text(let one), .text(let two)): one.withBytes { one in two.withBytes(one.order) }
            case (.list(let one), .list(let two)):
                zip(one, two).lazy.map { $0.order($1) }.first { $0 != 0 } ?? one.count - two.count
            case (.literal, _), (.matches, _), (_, .literal), (_, .matches): plain.order(other.plain)
            default: own - theirs
            }
        return isAscending ? order : -order
    }

    private var rank: Int {
        switch self {
        case .number(let number): number.isNaN ? 3 : 0
        case .text: 1
        case .list: 2
        case .missing, .null: 3
        case .literal, .matches: plain.rank
        }
    }

    /// Numbers are strings in both versions of RESP.
    func write(to reply: ReplyBuffer) {
        guard case .list(let elements) = self else { return shown?.withBytes { reply.bulk($0) } ?? reply.null() }
        reply.array(elements.count)
        for element in elements { element.write(to: reply) }
    }

    // MARK: Between nodes

    /// TOLIST can nest lists once for each GROUPBY.
    private static let depthLimit = QueryPlan.stepLimit + 16

    var packed: [UInt8] {
        var writer = WireWriter(capacity: 32)
        pack(into: &writer, knowsJSON: true)
        return writer.bytes
    }

    /// - Parameter knowsJSON: false for a node of version 1.1, which gets the texts of `literal` and `matches`.
    func pack(into writer: inout WireWriter, knowsJSON: Bool) {
        switch self {
        case .literal(let number, let text) where knowsJSON:
            writer.byte(5)
            writer.fixed(number.bitPattern, .littleEndian)
            writer.string(text)
        case .matches(let first, let array) where knowsJSON:
            writer.byte(6)
            first.pack(into: &writer, knowsJSON: true)
            writer.string(array)
        case .literal(_, let text), .matches(_, let text): Value.text(text).pack(into: &writer, knowsJSON: false)
        case .missing: writer.byte(0)
        case .null: writer.byte(1)
        case .number(let number):
            writer.byte(2)
            writer.fixed((number.isNaN ? .nan : number + 0).bitPattern, .littleEndian)
        case .text(let text):
            writer.byte(3)
            writer.string(text)
        case .list(let elements):
            Self.beginList(count: elements.count, in: &writer)
            for element in elements { element.pack(into: &writer, knowsJSON: knowsJSON) }
        }
    }

    /// The packed elements must follow.
    static func beginList(count: Int, in writer: inout WireWriter) {
        writer.byte(4)
        writer.number(count)
    }

    init(packed bytes: Bytes) throws {
        self = try WireReader.readingIndex(bytes) { try Value(from: &$0, depth: 0) }
    }

    init(from reader: inout WireReader) throws { try self.init(from: &reader, depth: 0) }

    /// Reads what `beginList` has written.
    static func listCount(_ reader: inout WireReader) throws -> Int {
        guard try reader.byte() == 4 else { throw MalformedMessage() }
        return try reader.count()
    }

    private init(from reader: inout WireReader, depth: Int) throws {
        switch try reader.byte() {
        case 0: self = .missing
        case 1: self = .null
        case 2: self = .number(Double(bitPattern: try reader.fixed(.littleEndian)))
        case 3: self = .text(try reader.string().array)
        case 4 where depth < Self.depthLimit:
            var elements: [Value] = []
            for _ in 0..<(try reader.number()) { elements.append(try Value(from: &reader, depth: depth + 1)) }
            self = .list(elements)
        case 5:
            self = .literal(Double(bitPattern: try reader.fixed(.littleEndian)), text: try reader.string().array)
        case 6 where depth < Self.depthLimit:
            self = .matches(first: try Value(from: &reader, depth: depth + 1), array: try reader.string().array)
        default: throw MalformedMessage()
        }
    }

    /// An element of a list. Values from other nodes are read with this and `integer`, which never trap.
    subscript(index: Int) -> Value {
        if case .list(let elements) = self, index < elements.count { elements[index] } else { .missing }
    }

    /// A count; 0 for any other value.
    var integer: Int { number.flatMap { (0..<1e15).contains($0) ? Int($0) : nil } ?? 0 }
}

struct Row {
    /// The key of its document. For a group, it only tells rows apart.
    var key: [UInt8]
    var values: [Value]
    /// The names and values of all fields of the document, in turn.
    var fields: [Value] = []

    subscript(column: Int) -> Value {
        get { column < values.count ? values[column] : .missing }
        set {
            while values.count <= column { values.append(.missing) }
            values[column] = newValue
        }
    }

    var byteCount: Int { fields.reduce(values.reduce(120 + key.count) { $0 + $1.byteCount }) { $0 + $1.byteCount } }
}
