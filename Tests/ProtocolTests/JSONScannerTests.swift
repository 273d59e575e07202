// Tests the tokens of JSON and of its dialects.

import ApusProtocol
import Testing

@Suite struct `The JSON scanner` {
    private static let scalars = ["true", "false", "null", "0", "-1.5e+3", #""""#, #""]\"\\""#, #""\ud834\udd1e'""#]

    private func isValue(_ text: [UInt8], _ dialect: JSONScanner.Dialect = []) -> Bool {
        text.withBytes {
            var scanner = JSONScanner($0, dialect: dialect)
            return scanner.skipValue() && scanner.peek() == nil
        }
    }

    private func randomValue(depth: Int, _ random: inout SeededRandom) -> String {
        guard depth > 0 else { return Self.scalars[Int.random(in: Self.scalars.indices, using: &random)] }
        let values = (0..<Int.random(in: 0...4, using: &random)).map { _ in
            randomValue(depth: .random(in: 0..<depth, using: &random), &random)
        }
        if Bool.random(using: &random) { return "[\(values.joined(separator: ",\n"))]" }
        return "{\(values.map { "\"}\": " + $0 }.joined(separator: ","))}"
    }

    @Test(arguments: scalars)
    func `skips a scalar`(text: String) { #expect(isValue(Array(" \(text)\r\n".utf8))) }

    @Test(arguments: [("\u{b}1", JSONScanner.Dialect.spacesOfC), ("'a'", .singleQuotes), ("fALSE", .literalsAsWords)])
    func `accepts a deviation only in its dialect`(text: String, dialect: JSONScanner.Dialect) {
        #expect(isValue(Array(text.utf8), dialect))
        #expect(!isValue(Array(text.utf8)))
    }

    @Test(arguments: UInt64(1)...50)
    func `skips a container only if it is complete`(seed: UInt64) {
        var random = SeededRandom(state: seed)
        let text = Array(randomValue(depth: 4, &random).utf8)
        #expect(isValue(text))
        #expect(!text.indices.contains { isValue(Array(text[..<$0])) })
    }

    @Test(arguments: UInt64(1)...200)
    func `stays inside a damaged text`(seed: UInt64) {
        var random = SeededRandom(state: seed)
        let whole = randomValue(depth: 4, &random) + "99999999999999999999,1e999]"
        let text = whole.utf8.prefix(.random(in: 0...whole.utf8.count, using: &random)).map {
            random.next() % 10 == 0 ? UInt8.random(in: 0...255, using: &random) : $0
        }
        let output = ReplyBuffer()
        let readers: [(inout JSONScanner) -> Void] = [
            { _ = $0.skipValue() }, { _ = $0.literal() }, { _ = $0.number() }, { _ = $0.shortInteger() },
            { _ = unsafe $0.numberOfC() }, { _ = $0.isAtForbiddenNumber }, { _ = $0.rawString() },
            { _ = $0.plainBytes() }, { $0.unescape(into: output) },
        ]
        (text + [0]).withBytes { bytes in
            for start in 0...text.count {
                for read in readers {
                    var scanner = JSONScanner(bytes[0..<text.count], dialect: .init(rawValue: UInt8(seed % 8)))
                    scanner.offset = start
                    read(&scanner)
                    #expect((start...text.count).contains(scanner.offset))
                }
            }
        }
    }
}
