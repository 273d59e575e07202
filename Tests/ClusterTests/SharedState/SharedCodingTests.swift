// The table of shared entries, and its bytes in messages and in the file.

import Testing

@testable import ApusCluster
@testable import ApusCoordination

@Suite struct `Shared entries` {
    private static func entries(_ random: inout SeededGenerator) -> [SharedEntry] {
        let nodes = (0..<2).map { _ in NodeID.random(using: &random) }
        return (0..<12).map { _ in
            let key = SharedKey(
                .init(rawValue: .random(in: 0...3, using: &random)),
                [.random(in: 0...1, using: &random)]
            )
            let value = (0..<Int.random(in: 0...9, using: &random)).map { _ in UInt8.random(in: 0...255, using: &random)
            }
            return SharedEntry(
                key,
                value: Bool.random(using: &random) ? value : nil,
                counter: [0, 1, .max][Int.random(in: 0...2, using: &random)],
                node: nodes[Int.random(in: 0...1, using: &random)]
            )
        }
    }

    private static func damaged(_ bytes: [UInt8], _ random: inout SeededGenerator) -> [UInt8] {
        var bytes = bytes
        let position = Int.random(in: bytes.indices, using: &random)
        switch Int.random(in: 0...2, using: &random) {
        case 0: bytes[position] ^= .random(in: 1...255, using: &random)
        case 1: bytes.remove(at: position)
        default: bytes.insert(contentsOf: [UInt8](repeating: 0xff, count: 8), at: position)
        }
        return bytes
    }

    @Test(arguments: 0..<20 as Range<UInt64>)
    func `are saved whole by an encoder that has missed any number of changes`(seed: UInt64) {
        var (random, table, encoder) = (SeededGenerator(seed: seed), SharedTable(), SharedTableEncoder())
        for round in 1...40 as ClosedRange<UInt64> {
            if round == 30 { table = SharedTable() }
            for _ in 0..<[1, 2, 50][Int.random(in: 0...2, using: &random)] {
                let key = SharedKey(.user, [.random(in: 0...60, using: &random)])
                let value = [UInt8](repeating: 1, count: .random(in: 0...9, using: &random))
                table.merge([SharedEntry(key, value: value, counter: round, node: .random(using: &random))])
            }
            #expect(SharedTable(file: encoder.file(of: table)) == table)
        }
    }

    @Test(arguments: 0..<20 as Range<UInt64>)
    func `merge to one table in any order`(seed: UInt64) {
        var random = SeededGenerator(seed: seed)
        let entries = Self.entries(&random)
        var (one, other) = (SharedTable(), SharedTable())

        one.merge(entries)
        other.merge((entries + entries).shuffled(using: &random))

        #expect(one == other && one.digest != 0)
        #expect(one.byteCount == one.entries.reduce(0) { $0 + $1.byteCount })
    }

    @Test(arguments: 0..<20 as Range<UInt64>)
    func `are read from an intact file only`(seed: UInt64) {
        var (random, table) = (SeededGenerator(seed: seed), SharedTable())
        table.merge(Self.entries(&random))
        let file = table.file

        #expect(SharedTable(file: file) == table)
        #expect(file.indices.allSatisfy { SharedTable(file: Array(file[..<$0])) == nil })
        #expect((0..<300).allSatisfy { _ in SharedTable(file: Self.damaged(file, &random)) == nil })
    }

    @Test(arguments: 0..<20 as Range<UInt64>)
    func `travel in messages whose damage does no harm`(seed: UInt64) {
        var (random, table) = (SeededGenerator(seed: seed), SharedTable())
        table.merge(Self.entries(&random))
        let messages: [SharedMessage] = [
            .change(number: .max, table.entries), .answer(number: 1, failure: "no"), .answer(number: 2, failure: nil),
            .digest(table.digest), .request(table.versions), .entries(table.entries, hasMore: true),
        ]
        for message in messages {
            var module = message.message
            let payload = module.payload
            #expect(SharedMessage(module) == message)
            for length in payload.indices {
                module.payload = Array(payload[..<length])
                #expect(SharedMessage(module) == nil)
            }
            for _ in 0..<200 {
                (module.payload, module.type) = (Self.damaged(payload, &random), .random(in: 0...5, using: &random))
                guard case .entries(let entries, _) = SharedMessage(module) else { continue }
                #expect(entries.allSatisfy { table[$0.key]?.value == $0.value && table[$0.key] != nil })
            }
        }
    }
}

@Suite struct `A message about shared entries` {
    /// These are the formats of version 1.1.0.
    @Test func `keeps its format`() throws {
        func number(_ number: UInt8) -> [UInt8] { [0, 0, 0, 0, 0, 0, 0, number] }
        let digits = [UInt8](repeating: UInt8(ascii: "a"), count: 40)
        let entry = SharedEntry(
            SharedKey(.user, [7]),
            value: [8],
            counter: 5,
            node: try #require(NodeID(digits: digits))
        )
        let checksum: [UInt8] = [0x26, 0xA8, 0x85, 0x72, 0x02, 0x02, 0xD1, 0x71]
        let keyAndVersion = Array([[1], number(1), [7], number(5), digits, checksum].joined())
        let entries = Array([number(1), keyAndVersion, [1], number(1), [8]].joined())
        let formats: [(message: SharedMessage, fields: [[UInt8]])] = [
            (.change(number: 2, [entry]), [number(2), entries]),
            (.answer(number: 2, failure: nil), [number(2), [0]]),
            (.digest(3), [number(3)]),
            (.request([entry.key: entry.version]), [number(1), keyAndVersion]),
            (.entries([entry], hasMore: true), [entries, [1]]),
        ]

        for (type, (message, fields)) in formats.enumerated() {
            #expect(Int(message.message.type) == type)
            #expect(message.message.payload == Array(fields.joined()))
        }
    }
}
