// Tests how a worker times and counts its commands.

import ApusConfiguration
import Testing

@testable import ApusEngine

@Suite struct `A command meter` {
    /// Its counter stands at 600, and a tick is a microsecond.
    private func meter() -> CommandMeter {
        let counter = Ticks(perMicrosecond: 1) { 600 }
        return CommandMeter(
            commandCount: 2,
            counter: counter,
            settings: ExecutionSettings(Configuration(), counter),
            seed: 1
        )
    }

    @Test func `times a series of quick calls together`() {
        var meter = meter()
        for _ in 0..<3 { meter.addUntimedCall(of: 1) }

        let ticks = meter.countUntimedCalls()

        let (counts, hasUntimedCalls) = (meter.statistics[1], meter.hasUntimedCalls)
        #expect(ticks == 600 && counts.calls == 3 && counts.ticks == 600)
        #expect(!hasUntimedCalls)
    }

    @Test func `keeps the counts of slots when they are switched on again`() {
        var meter = meter()
        meter.setCountsBySlot(true)
        let first = meter.slots

        meter.setCountsBySlot(true)

        let second = meter.slots
        #expect(first != nil && first === second)
    }
}
