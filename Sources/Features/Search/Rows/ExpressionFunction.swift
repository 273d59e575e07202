// The functions of expressions. Times are Unix seconds in UTC. Most functions give null for an operand of a wrong type.

internal import ApusCommands
internal import ApusKeyspace
internal import ApusProtocol
internal import ApusScatterGather
internal import CApusText
internal import Glibc

enum ExpressionFunction: String {
    case exists, abs, ceil, floor, exp, log, log2, sqrt
    case upper, lower, strlen, startswith, contains, substr, format, split
    case toNumber = "to_number", toString = "to_str"
    case geodistance
    case timefmt, parsetime, minute, hour, day, month, year, dayofweek, dayofmonth, dayofyear, monthofyear

    /// The limit for a text that `format` makes.
    private static let byteLimit = 1 << 20

    var arity: ClosedRange<Int> {
        switch self {
        case .startswith, .contains, .parsetime: 2...2
        case .substr: 3...3
        case .format: 1...1000
        case .split: 1...3
        case .geodistance: 2...4
        case .timefmt: 1...2
        default: 1...1
        }
    }

    func apply(_ operands: [Value]) throws -> Value {
        let (first, second) = (operands[0], operands.count > 1 ? operands[1].string : nil)
        func numeric(_ body: (Double) -> Double) -> Value {
            first.isAbsent ? .null : .number(body(first.number ?? .nan))
        }
        func textual(_ body: ([UInt8]) throws -> Value?) rethrows -> Value { try first.string.flatMap(body) ?? .null }
        return switch self {
        case .exists: Value(!first.isAbsent)
        case .abs: numeric(\.magnitude)
        case .ceil: numeric { $0.rounded(.up) }
        case .floor: numeric { $0.rounded(.down) }
        case .exp: numeric(Glibc.exp)
        case .log: numeric(Glibc.log)
        case .log2: numeric(Glibc.log2)
        case .sqrt: numeric { $0.squareRoot() }
        case .toNumber: first.number.map(Value.number) ?? .null
        case .toString: textual(Value.text)
        case .upper: textual { .text($0.uppered) }
        case .lower: textual { .text($0.lowered) }
        case .strlen: textual { Value($0.count) }
        case .startswith: textual { second.map($0.starts(with:)).map(Value.init) }
        case .contains: textual { text in second.map { Value(Self.count($0, in: text)) } }
        case .substr: textual { Self.part(of: $0, from: operands[1].number, count: operands[2].number) }
        case .format: try textual { try Self.format($0, operands.dropFirst()) }
        case .split:
            textual { Self.split($0, at: second ?? [0x2C], stripping: operands.dropFirst(2).first?.string ?? [0x20]) }
        case .geodistance: Self.distance(operands)
        case .parsetime: textual { text in second.flatMap { Self.time(text, in: $0) } }
        default:
            first.number.flatMap { Int64(exactly: $0.rounded(.down)) }.flatMap { part(ofTime: $0, format: second) }
                ?? .null
        }
    }

    // MARK: Text

    private static func count(_ part: [UInt8], in text: [UInt8]) -> Int {
        guard part.count <= text.count else { return 0 }
        return text.withBytes { text in
            part.withBytes { part in
                (0...text.count - part.count).count { text[$0..<$0 + part.count].isEqual(to: part) }
            }
        }
    }

    /// A negative start counts from the end. A count of −1 takes all the rest.
    private static func part(of text: [UInt8], from start: Double?, count: Double?) -> Value? {
        guard let start, let count, !start.isNaN, !count.isNaN else { return nil }
        func whole(_ number: Double) -> Int { Int(min(max(number, -1e12), 1e12)) }
        let rest = whole(start) < 0 ? text.suffix(-whole(start)) : text.dropFirst(whole(start))
        return .text(Array(whole(count) < 0 ? rest.dropLast(-whole(count) - 1) : rest.prefix(whole(count))))
    }

    private static func format(_ pattern: [UInt8], _ operands: ArraySlice<Value>) throws -> Value {
        var (text, pattern, operands) = ([UInt8](), pattern[...], operands)
        while let byte = pattern.popFirst() {
            switch byte == UInt8(ascii: "%") ? pattern.popFirst().map(Unicode.Scalar.init) : "%" {
            case "%": text.append(byte)
            case "s" where !operands.isEmpty: text += operands.removeFirst().string ?? Array("(null)")
            default: throw SearchError("The function 'format' knows only %s and %%, and needs an argument for each %s")
            }
            guard text.count <= byteLimit else { throw SearchError("ERR The function 'format' makes at most 1 MB") }
        }
        return .text(text)
    }

    private static func split(_ text: [UInt8], at separators: [UInt8], stripping stripped: [UInt8]) -> Value {
        let (separators, stripped) = (Set(separators), Set(stripped))
        let parts = text.split(whereSeparator: separators.contains).map { part in
            Array(part.drop(while: stripped.contains).reversed().drop(while: stripped.contains).reversed())
        }
        return .list(parts.filter { !$0.isEmpty }.map(Value.text))
    }

    // MARK: Places and times

    /// Each place is one text, or two numbers. The result is in metres, with two decimals.
    private static func distance(_ operands: [Value]) -> Value {
        var rest = operands[...]
        func place() -> GeoPosition? {
            guard let first = rest.popFirst() else { return nil }
            guard let longitude = first.number else { return first.string.flatMap(GeoPosition.init) }
            return rest.popFirst()?.number.flatMap { GeoPosition(checking: longitude, $0) }
        }
        guard let one = place(), let other = place(), rest.isEmpty else { return .null }
        return .number((one.distance(to: other) * 100).rounded() / 100)
    }

    private static func time(_ text: [UInt8], in format: [UInt8]) -> Value? {
        var seconds: Int64 = 0
        return unsafe apus_parse_time(text.text, format.text, &seconds) ? .number(Double(seconds)) : nil
    }

    private func part(ofTime time: Int64, format: [UInt8]?) -> Value? {
        func text(_ format: String) -> [UInt8]? {
            var text = [UInt8](repeating: 0, count: 1024)
            let count = unsafe apus_format_time(time, format, &text, text.count)
            return count == 0 ? nil : Array(text.prefix(count))
        }
        func number(_ format: String) -> Double? { text(format)?.number }
        func start(ofPeriod seconds: Double) -> Double { (Double(time) / seconds).rounded(.down) * seconds }
        let result: Double? =
            switch self {
            case .minute: start(ofPeriod: 60)
            case .hour: start(ofPeriod: 3600)
            case .day: start(ofPeriod: 86_400)
            case .month: number("%d").map { start(ofPeriod: 86_400) - ($0 - 1) * 86_400 }
            case .year: number("%Y")
            case .dayofweek: number("%w")
            case .dayofmonth: number("%d")
            case .dayofyear: number("%j").map { $0 - 1 }
            case .monthofyear: number("%m").map { $0 - 1 }
            default: nil
            }
        return self == .timefmt ? text(format?.text ?? "%FT%TZ").map(Value.text) : result.map(Value.number)
    }
}
