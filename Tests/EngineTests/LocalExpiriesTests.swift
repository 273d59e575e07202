// Tests the order in which a writable replica examines its own keys.

import Testing

@testable import ApusEngine

@Suite struct `Local expiries` {
    @Test func `keep only the last time of each key`() {
        var expiries = LocalExpiries()
        let (first, second) = (KeyName([1], in: 0), KeyName([1], in: 1))
        expiries.examine(first, at: 10)
        expiries.examine(second, at: 20)

        expiries.examine(first, at: 30)
        #expect(expiries.due(at: 19) == nil && expiries.due(at: 30) == second)
        expiries.examine(second, at: nil)
        #expect(expiries.count == 1 && expiries.due(at: 30) == first)
    }
}
