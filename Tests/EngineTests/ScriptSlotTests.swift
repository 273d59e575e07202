// Tests the state that a worker keeps for its script.

import ApusNodeSimulator
import ApusProtocol
import Testing

@testable import ApusEngine

@Suite struct `A script slot` {
    @Test func `creates only one runner`() {
        let node = TestNode()
        var slot = ScriptSlot()

        let runners = (0..<2).map { _ in slot.runner(for: node.executors[0]) }

        #expect(runners[0] === runners[1])
    }

    @Test func `keeps the replies of a stalled session`() {
        var slot = ScriptSlot()
        let reply = ReplyBuffer()
        reply.integer(1)

        slot.beginStall(keeping: reply)
        #expect(slot.isStalled && reply.unsent.isEmpty)
        slot.endStall(restoring: reply)

        #expect(!slot.isStalled && reply.unsent.text == ":1\r\n")
    }
}
