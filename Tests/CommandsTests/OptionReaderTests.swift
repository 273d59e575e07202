// Compares random reads of options with the same reads of a list of strings.

import ApusCommands
import ApusKeyspace
import ApusProtocol
import Testing

@Suite struct `A reader of options` {
    private static let vocabulary = [
        "COUNT", "count", "CoUnT", "COUNTS", "COUN", "", "0", "1", "9", "10", "-1", "1.5", "\(Int64.min)",
        "\(UInt64.max)",
    ]

    @Test(arguments: 0..<8 as Range<UInt64>)
    func `reads each word once, in order, and none beyond its end`(seed: UInt64) {
        var random = SplitMix(state: seed)
        for _ in 0..<200 {
            let words = (0..<Int.random(in: 0...10, using: &random)).compactMap { _ in
                Self.vocabulary.randomElement(using: &random)
            }
            let start = Int.random(in: 0...2, using: &random)
            OptionReader.reading(words.map { Array($0.utf8) }, from: start) {
                compare($0, with: words.dropFirst(start), &random)
            }
        }
    }

    private func compare(_ reader: OptionReader, with words: ArraySlice<String>, _ random: inout SplitMix) {
        var reader = reader
        var rest = words
        for _ in 0...words.count {
            let isKeyword = rest.first?.uppercased() == "COUNT"
            switch Int.random(in: 0..<6, using: &random) {
            case 0:
                #expect(reader.take("COUNT") == isKeyword)
                if isKeyword { rest.removeFirst() }
            case 1:
                let matches = isKeyword && rest.count > 1
                #expect(reader.take(beforeValue: "COUNT") == matches)
                if matches { rest.removeFirst() }
            case 2:
                let expected = rest.popFirst()
                #expect(reader.word()?.text == expected)
            case 3:
                let expected = rest.popFirst().flatMap { Int($0) }.flatMap { (1...9).contains($0) ? $0 : nil }
                #expect((try? reader.integer(in: 1...9, orThrow: .syntax)) == expected)
            case 4:
                let expected = rest.popFirst().flatMap { Double($0) }
                #expect((try? reader.double(orThrow: .syntax)) == expected)
            default:
                let count = [Int.min, -1, 0, 1, 3, rest.count, rest.count + 1, .max].randomElement(using: &random) ?? 0
                let group = reader.group(count: count)
                #expect((group != nil) == (0...rest.count).contains(count))
                guard let group else { break }
                compare(group, with: rest.prefix(count), &random)
                rest.removeFirst(count)
            }
            #expect(reader.remainingWords == rest.map { Array($0.utf8) })
            #expect(reader.isAtEnd == rest.isEmpty)
        }
    }
}
