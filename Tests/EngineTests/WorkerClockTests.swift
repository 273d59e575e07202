// Tests the conversion between a worker's steady time and the system's clock.

import Testing

@testable import ApusEngine

@Suite struct `A worker's clock` {
    @Test func `keeps the distance of a deadline when the system's clock was set`() {
        var clock = WorkerClock()

        clock.set(steady: 1000, unix: 61_000)

        #expect(clock.now == 1000 && clock.unixNow == 61_000)
        #expect(clock.steadyTime(ofUnix: 61_500) == 1500)
    }

    @Test func `limits a deadline that would overflow`() {
        var clock = WorkerClock()

        clock.set(steady: 1000, unix: 900)

        #expect(clock.steadyTime(ofUnix: .max - 1) == .max)
    }
}
