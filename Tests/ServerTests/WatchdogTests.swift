// Tests the detection of stuck workers.

import Testing

@testable import ApusServer

@Suite struct `A watchdog` {
    private let pulses = [Pulse(), Pulse()]

    @Test func `reports a stuck worker once, and its recovery once`() {
        var watchdog = Watchdog(workers: pulses)
        var changes: [(Int64, Bool, [Int])] = []
        for now in stride(from: Int64(100), through: 20_000, by: 100) {
            pulses[0].mark(now)
            if now < 3000 || now > 12_000 { pulses[1].mark(now) }
            if let change = watchdog.check(at: now, limit: 5000) {
                changes.append((now, change.isAlive, change.stuckWorkers))
            }
        }

        #expect(changes.map(\.0) == [8000, 12_100])
        #expect(changes.map(\.1) == [false, true])
        #expect(changes.map(\.2) == [[1], []])
    }

    @Test func `does not report a worker if the whole process was stopped`() {
        var watchdog = Watchdog(workers: pulses)
        pulses.forEach { $0.mark(100) }
        #expect(watchdog.check(at: 200, limit: 5000)?.isAlive == nil)

        let afterAPause = watchdog.check(at: 60_000, limit: 5000)

        #expect(afterAPause?.isAlive == nil)
    }
}
