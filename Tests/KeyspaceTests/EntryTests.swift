// Tests the memory layout of entries.

import ApusProtocol
import Testing

@testable import ApusKeyspace

@Suite struct Entries {
    @Test func `have types and encodings that are numbered without gaps`() {
        #expect(ValueType.allCases.map(\.rawValue) == Array(0..<UInt8(ValueType.allCases.count)))
        #expect(Encoding.allCases.map(\.rawValue) == Array(0..<UInt8(Encoding.allCases.count)))
    }

    @Test func `need exactly 32 bytes for a key of 16 and a value of 8 bytes`() {
        let keyspace = Keyspace.standalone()
        keyspace.set("placeholder", "the table has its bucket now")
        let before = keyspace.usedBytes

        keyspace.set("key:000000001234", "abcdefgh")

        #expect(keyspace.usedBytes - before == 32)
    }

    @Test(arguments: [
        (keyCount: 16, hasExpiry: false, payload: 8, expected: 32),
        (keyCount: 16, hasExpiry: true, payload: 8, expected: 40),
        (keyCount: 0, hasExpiry: false, payload: 0, expected: 8),
        (keyCount: 254, hasExpiry: false, payload: 3, expected: 265),
        (keyCount: 255, hasExpiry: false, payload: 3, expected: 274),  // The length of a long key needs 8 bytes.
    ])
    func `have the size of their layout`(keyCount: Int, hasExpiry: Bool, payload: Int, expected: Int) {
        #expect(Entry.byteCount(keyCount: keyCount, hasExpiry: hasExpiry, payload: payload) == expected)
    }

    @Test(arguments: [0, 1, 15, 16, 253, 254, 255, 256, 1000, 1024, 70_000])
    func `store keys of every length, with and without expiry`(keyCount: Int) {
        let keyspace = Keyspace.standalone()
        let name = [UInt8](repeating: 0x61, count: keyCount)
        let longer = name + [0x61]

        keyspace.with(name) { key in _ = Array("short".utf8).withBytes { keyspace.set(key, in: 0, to: $0) } }
        keyspace.with(longer) { key in
            _ = Array("long".utf8).withBytes { keyspace.set(key, in: 0, to: $0, expiry: .at(2_000_000)) }
        }

        keyspace.with(name) { key in
            let entry = keyspace.lookUp(key, in: 0)
            #expect(entry?.key.array == name)
            #expect(entry?.string.withBytes { $0.text } == "short")
            #expect(entry?.expiry == nil)
        }
        keyspace.with(longer) { key in
            let entry = keyspace.lookUp(key, in: 0)
            #expect(entry?.key.array == longer)
            #expect(entry?.string.withBytes { $0.text } == "long")
            #expect(entry?.expiry == 2_000_000)
        }
        keyspace.checkInvariants()
    }

    @Test(arguments: [
        ("", "embstr"), ("a", "embstr"), ("12", "int"), ("-9223372036854775808", "int"),
        ("9223372036854775808", "embstr"),
        ("+1", "embstr"), ("01", "embstr"), (String(repeating: "x", count: 44), "embstr"),
        (String(repeating: "x", count: 45), "raw"), (String(repeating: "x", count: 100_000), "raw"),
    ])
    func `have the same encoding as in Redis`(value: String, expected: String) {
        let keyspace = Keyspace.standalone()

        keyspace.set("k", value)

        keyspace.with("k") { key in #expect(keyspace.lookUp(key, in: 0)?.encoding.name.description == expected) }
        #expect(keyspace.get("k") == value)
    }

    @Test func `do not move when a new value fits`() {
        let keyspace = Keyspace.standalone()
        keyspace.set("key:000000001234", "abcdefgh")
        let address = address(of: "key:000000001234", in: keyspace)

        keyspace.set("key:000000001234", "12345678")

        #expect(self.address(of: "key:000000001234", in: keyspace) == address)
        #expect(keyspace.get("key:000000001234") == "12345678")
    }

    private func address(of name: String, in keyspace: Keyspace) -> UInt? {
        keyspace.with(name) { key in keyspace.lookUp(key, in: 0).map { unsafe UInt(bitPattern: $0.base) } }
    }
}
