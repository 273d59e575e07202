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

    @Test(arguments: 1...4 as ClosedRange<UInt64>)
    func `keeps its bytes while it grows and moves them`(seed: UInt64) {
        var random = SeededRandom(state: seed)
        let buffer = InputBuffer()
        var model: [UInt8] = []
        for step in 0..<300 {
            let count = Int.random(in: 0..<1 << Int.random(in: 0...16, using: &random), using: &random)
            if Bool.random(using: &random) {
                let part = [UInt8](repeating: UInt8(truncatingIfNeeded: step), count: count)
                part.withBytes { buffer.append($0) }
                model += part
            } else {
                buffer.consume(min(count, model.count))
                model.removeFirst(min(count, model.count))
            }
            #expect(buffer.bytes.array == model)
        }
    }
}
