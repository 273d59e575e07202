// Tests the slots of single-shard databases, and the forms of their rule (docs/internals/placement.md).

import ApusProtocol
import Testing

@Suite struct `A placement` {
    private let all = Placement(.all)

    @Test(
        arguments: [(0, nil), (1, 8193), (8, 1032), (9, 9225), (15, 15375), (62, 7998), (63, nil), (900, nil)]
            as [(Int, Int?)]
    )
    func `gives a database its lasting slot`(database: Int, expected: Int?) {
        #expect(all.slot(ofDatabase: database) == expected)
    }

    @Test func `puts neighbours on different shards and partitions`() {
        let slots = (8...15).compactMap(all.slot(ofDatabase:))

        #expect(Set(slots.map { $0 * 8 / slotCount }).count == 8 && Set(slots.map { $0 % 64 }).count == 8)
    }

    @Test func `has a record in format 2`() {
        let record = Array("apus-transaction".utf8) + [2, 0, 0, 0, 7, 0, 0, 0, 0, 0, 0, 0xFF, 0]
        let rule = PlacementRule(Placement(DatabaseRanges([8...15]).mask), version: 7)

        #expect(rule.record == record && record.withBytes { PlacementRule(record: $0) } == rule)
        for end in record.indices { #expect(Array(record[..<end]).withBytes { PlacementRule(record: $0) } == nil) }
    }

    @Test(
        arguments: [
            ("", ""), ("9,8 10-15", "8-15"), ("3 1 1-1", "1 3"), ("2-1", nil), ("-1", nil), ("1-", nil), ("x", nil),
        ] as [(String, String?)]
    )
    func `is written as numbers and ranges`(text: String, expected: String?) {
        #expect(DatabaseRanges(parsing: Array(text.utf8))?.description == expected)
    }

    @Test func `reads its own form of any text or bytes`() {
        let pieces = ["0", "7", "63", "4294967295", "9223372036854775807", "-", ",", " ", "+", "\0"]
        var state: UInt64 = 80
        func next() -> Int {
            state = state &* 6_364_136_223_846_793_005 &+ 1
            return Int(state >> 33)
        }
        for _ in 0..<5000 {
            if let ranges = DatabaseRanges(parsing: (0..<4).flatMap { _ in pieces[next() % pieces.count].utf8 }) {
                #expect(DatabaseRanges(parsing: Array(ranges.description.utf8)) == ranges)
                #expect((0..<63).allSatisfy { ranges.contains($0) == ranges.mask.contains(DatabaseMask($0)) })
            }
            let bytes = (0..<12).map { _ in UInt8(truncatingIfNeeded: next()) }
            #expect(PlacementRule(encoded: bytes)?.encoded ?? bytes == bytes)
        }
    }
}
