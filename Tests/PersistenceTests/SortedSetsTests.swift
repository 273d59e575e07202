// Tests sorted sets in DUMP payloads.

import ApusKeyspace
import ApusProtocol
import Testing

@testable import ApusPersistence

/// Returns the members of the sorted set in `payload`, with their scores.
private func decode(_ payload: [UInt8]) throws(DumpError) -> [String] {
    try decode(payload) { entry, keyspace in
        let set = SortedSetValue(entry: entry, keyspace: keyspace)
        set.checkInvariants()
        var members: [String] = []
        set.forEach { member, score in members.append("\(member.withBytes { $0.text }) \(score)") }
        return members
    }
}

/// Returns the reply to DUMP for a sorted set.
private func dump(_ members: [(String, Double)], listpackCount: Int = 128) -> [UInt8] {
    dump(SortedSetValue.self) {
        $0.limits.sortedSetListpackCount = listpackCount
    } _: { set in
        for (member, score) in members { Array(member.utf8).withBytes { set.insert($0, score: score) } }
    }
}

@Suite struct `A sorted set in RDB` {
    @Test(arguments: [
        (128, "1114140000000400816102010181620283322e3504ff0a00d44c6ea4f644d9d7"),
        (0, "0502016200000000000004400161000000000000f03f0a00f46eb73919767291"),
    ])
    func `has the same bytes as in Redis 7.0`(listpackCount: Int, hex: String) {
        #expect(dump([("a", 1), ("b", 2.5)], listpackCount: listpackCount) == bytes(hex: hex))
    }

    /// Payloads that Redis 7.0.15 and Valkey 9.1.2 have accepted in RESTORE.
    @Test(arguments: [
        ("0302016101330162fe0600bb4a6715f7ed5f77", ["a 3.0", "b inf"]),
        ("0c181800000012000000040000016103f20201620303322e35ff0600caba751d613a9224", ["a 1.0", "b 2.5"]),
        ("0502016200000000000004400161000000000000f03f50003b447ea887241565", ["a 1.0", "b 2.5"]),
        ("1114140000000400816102010181620283322e3504ff50001b66a7356816be23", ["a 1.0", "b 2.5"]),
    ])
    func `can be read from every format that Redis has used`(hex: String, members: [String]) throws {
        #expect(try decode(bytes(hex: hex)) == members)
    }

    @Test(arguments: [0, 128, 5000])
    func `is the same after writing and reading`(listpackCount: Int) throws {
        let members = (0..<900).map { ("member:\($0)", Double($0 * 7 % 900) / 4) }
        let expected = members.sorted { $0.1 < $1.1 }.map { "\($0.0) \($0.1)" }

        #expect(try decode(dump(members, listpackCount: listpackCount)) == expected)
    }

    @Test func `finds a member that is an integer stored as text`() throws {
        // The member "10" with the score 5. Redis 7.0 accepts this payload.
        let payload = sealed(bytes(hex: "110d0d0000000200" + "82313003" + "0501" + "ff"))

        let score = try decode(payload) { entry, keyspace in
            Array("10".utf8).withBytes { SortedSetValue(entry: entry, keyspace: keyspace).find($0)?.score }
        }

        #expect(score == 5)
    }

    @Test func `is sorted if it was read from an unsorted listpack`() throws {
        // The listpack contains b with the score 2, and then a with the score 1.
        #expect(
            try decode(sealed(bytes(hex: "1111" + "110000000400" + "816202" + "0201" + "816102" + "0101" + "ff"))) == [
                "a 1.0", "b 2.0",
            ]
        )
    }

    @Test(arguments: ["0500", "0300", "1107" + "070000000000" + "ff"])
    func `is refused without members`(hex: String) {
        #expect(throws: DumpError.content(.emptyCollection(offset: 1))) { try decode(sealed(bytes(hex: hex))) }
    }

    /// A member twice (in a listpack, in a ziplist and as single members), scores that are not numbers, a member
    /// without a score, and an invalid listpack.
    @Test(arguments: [
        "1111" + "110000000400" + "816102" + "0101" + "816102" + "0201" + "ff",
        "0c15" + "15000000120000000400" + "000161" + "03f2" + "020161" + "03f3" + "ff",
        "0502" + "0161" + "000000000000f03f" + "0161" + "0000000000000040", "0501" + "0161" + "000000000000f87f",
        "0301" + "0161" + "fd", "110d" + "0d0000000200" + "816102" + "817802" + "ff",
        "110f" + "0f0000000300" + "816102" + "0101" + "817802" + "ff", "110a" + "0a0000000100" + "816102" + "ff",
        "1104" + "61626364",
    ])
    func `is refused if it is inconsistent`(hex: String) {
        #expect(throws: DumpError.content(.brokenCollection(offset: 1))) { try decode(sealed(bytes(hex: hex))) }
    }

    @Test(arguments: ["05" + "81ffffffffffffffff", "03" + "80ffffffff", "11" + "80ffffffff", "0301" + "0161" + "0178"])
    func `is refused if its counts are too large or its scores are invalid`(hex: String) {
        #expect(throws: DumpError.self) { try decode(sealed(bytes(hex: hex))) }
    }

    @Test func `is refused if a part is missing`() {
        let members = (0..<50).map { ("e\($0)", Double($0) / 3) }
        for payload in [
            dump(members), dump(members, listpackCount: 0), bytes(hex: "0302016101330162fe0600bb4a6715f7ed5f77"),
        ] {
            for count in 1..<payload.count - 10 {
                #expect(throws: DumpError.self) { try decode(sealed(Array(payload[..<count]))) }
            }
        }
    }

    @Test(arguments: 0..<300)
    func `with random changes is read or refused`(seed: UInt64) {
        var random = SeededGenerator(seed: seed)
        let members = (0..<20).map { ("e\($0)", Double($0) / 4) }
        let forms = [
            dump(members), dump(members, listpackCount: 0), bytes(hex: "0302016101330162fe0600bb4a6715f7ed5f77"),
            bytes(hex: "0c181800000012000000040000016103f20201620303322e35ff0600caba751d613a9224"),
        ]
        let content = (forms.randomElement(using: &random) ?? []).damaged(using: &random)

        // `decode` checks the invariants of the sorted set.
        _ = try? decode(sealed(content))
    }
}
