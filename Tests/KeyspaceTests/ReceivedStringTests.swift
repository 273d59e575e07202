// Tests huge strings that take the block of the buffer in which they have arrived.

import ApusProtocol
import Testing

@testable import ApusKeyspace

@Suite struct `A huge string in an input buffer` {
    private let keyspace = Keyspace.standalone()
    private let input = InputBuffer()
    private let text = String(repeating: "0123456789", count: 30_000)

    /// Receives `text` between `head` and `tail`, stores it, and returns its bytes in the buffer.
    private func receive(after head: String = "SET k ", before tail: String = "\r\nPING") -> Bytes {
        for part in [head, text, tail] { Array(part.utf8).withBytes { input.append($0) } }
        let value = input.bytes[head.utf8.count..<head.utf8.count + text.utf8.count]
        keyspace.with("k") { _ = keyspace.set($0, in: 0, to: value, from: input) }
        return value
    }

    private var isInBuffer: Bool {
        keyspace.with("k") { keyspace.lookUp($0, in: 0)?.string.withBytes { input.offset(of: $0) != nil } } ?? false
    }

    @Test func `is not copied, needs the memory of a copy, and outlasts the request`() {
        let other = Keyspace.standalone()
        other.set("k", text)
        let value = receive()
        #expect(isInBuffer && keyspace.usedBytes == other.usedBytes)

        input.consume(6 + value.count + 2)
        #expect(input.bytes.text == "PING" && !isInBuffer)
        input.release()
        #expect(keyspace.get("k") == text)
        for each in [keyspace, other] { each.remove("k") }
        #expect(keyspace.usedBytes == other.usedBytes)
    }

    @Test func `stays an intact argument while the key is changed and removed`() {
        let value = receive()
        keyspace.with("k") { keyspace.edit($0, in: 0, growingTo: 1)[0] = UInt8(ascii: "x") }
        #expect(keyspace.get("k") == "x" + text.dropFirst())
        keyspace.remove("k")
        keyspace.set("other", String(repeating: "-", count: text.utf8.count))

        #expect(input.bytes.text == "SET k " + text + "\r\nPING" && value.text == text)
    }

    @Test func `can be changed and extended after the request`() {
        _ = receive()
        input.release()
        keyspace.with("k") { key in
            keyspace.edit(key, in: 0, growingTo: 1)[0] = UInt8(ascii: "x")
            Array("!".utf8).withBytes { _ = keyspace.append($0, to: key, in: 0) }
        }

        #expect(keyspace.get("k") == "x" + text.dropFirst() + "!")
    }

    @Test(arguments: [(40_000, 0), (6, 40_000)])
    func `is copied if the buffer has much else`(headCount: Int, tailCount: Int) {
        _ = receive(after: String(repeating: "h", count: headCount), before: String(repeating: "t", count: tailCount))

        #expect(!isInBuffer && keyspace.get("k") == text)
    }
}
