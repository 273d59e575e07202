// The values in the rows of a result, and the form in which they travel between nodes.

internal import ApusProtocol

enum Value: Hashable, Sendable {
    /// The row lacks the column. A reply leaves it out.
    case missing
    case null
    case number(Double)
    case text([UInt8])
    case list([Value])

    init(_ isTrue: Bool) { self = .number(isTrue ? 1 : 0) }
    init(_ integer: Int) { self = .number(Double(integer)) }

    var isAbsent: Bool {
        switch self {
        case .missing, .null: true
        case .number, .text, .list: false
        }
    }

    /// The value as a number, also if it is the text of one.
    var number: Double? {
        switch self {
        case .number(let number): number
        case .text(let text): text.number
        case .missing, .null, .list: nil
        }
    }

    /// The value as a text, also if it is a number.
    var string: [UInt8]? {
        switch self {
        case .text(let text): text
        case .number(let number):
            number.isNaN
                ? Array("-nan")
                : Int64(exactly: number).map { withIntegerText($0, \.array) } ?? withShortText(number, \.array)
        case .missing, .null, .list: nil
        }
    }

    /// A list, or the value alone.
    var elements: [Value] { if case .list(let elements) = self { elements } else { [self] } }

    var isTrue: Bool {
        switch self {
        case .missing, .null: false
        case .number(let number): number != 0
        case .text(let text): !text.isEmpty
        case .list(let elements): !elements.isEmpty
        }
    }

    /// About its memory.
    var byteCount: Int {
        switch self {
        case .text(let text): 48 + text.count
        case .list(let elements): elements.reduce(48) { $0 + $1.byteCount }
        case .missing, .null, .number: 16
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
        }
    }

    /// Numbers are strings in both versions of RESP.
    func write(to reply: ReplyBuffer) {
        guard case .list(let elements) = self else { return string?.withBytes { reply.bulk($0) } ?? reply.null() }
        reply.array(elements.count)
        for element in elements { element.write(to: reply) }
    }

    // MARK: Between nodes

    /// TOLIST can nest lists once for each GROUPBY.
    private static let depthLimit = QueryPlan.stepLimit + 16

    var packed: [UInt8] {
        var writer = WireWriter(capacity: 32)
        pack(into: &writer)
        return writer.bytes
    }

    private func pack(into writer: inout WireWriter) {
        switch self {
        case .missing: writer.byte(0)
        case .null: writer.byte(1)
        case .number(let number):
            writer.byte(2)
            writer.fixed((number.isNaN ? .nan : number + 0).bitPattern, .littleEndian)
        case .text(let text):
            writer.byte(3)
            writer.string(text)
        case .list(let elements):
            writer.byte(4)
            writer.number(elements.count)
            for element in elements { element.pack(into: &writer) }
        }
    }

    init(packed bytes: Bytes) throws {
        self = try WireReader.readingIndex(bytes) { try Value(from: &$0, depth: 0) }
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
