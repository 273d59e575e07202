// Tests the buffer that keeps a client's received bytes while a request is incomplete.

import Testing

@testable import ApusProtocol

@Suite struct `An input buffer` {
    @Test func `returns appended bytes in order, and accepts empty input`() {
        let buffer = InputBuffer()
        for text in ["", "first", "second"] { Array(text.utf8).withBytes { buffer.append($0) } }
        buffer.consume(3)

        #expect(buffer.bytes.array == Array("stsecond".utf8))
    }
}
