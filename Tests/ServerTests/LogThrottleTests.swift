// Tests the limit of log lines per second.

import Testing

@testable import ApusServer

@Suite struct `A log throttle` {
    @Test func `begins to count again in each second`() {
        var throttle = LogThrottle(linesPerSecond: 2)

        let admitted = [1000, 1500, 1999, 2000, 2001, 2002].map { throttle.admit(at: $0) }

        #expect(admitted == [true, true, false, true, true, false])
    }
}
