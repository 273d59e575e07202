// Tests the histogram of requests, the parts of one request, and the rule for lasting slowness.

import Testing

@testable import ApusEngine
@testable import ApusServer

@Suite struct `The time of requests` {
    @Test func `is rounded up by at most a quarter`() {
        for time in (0..<5000).map({ $0 * $0 * 20 }) + Array(0..<300) {
            var times = RequestTimes()
            times.count(1, takingMicroseconds: time)
            #expect((time + 1...time + time / 4 + 1).contains(times.percentile(50) ?? -1))
        }
    }

    @Test(arguments: [Int.min, -1, .max]) func `counts also if it is absurd`(time: Int) {
        var times = RequestTimes()
        times.count(3, takingMicroseconds: time)
        #expect(times.count == 3)
    }

    @Test func `has the same steps if one run has answered it`() {
        var (meter, times) = (RequestMeter(Ticks(perMicrosecond: 1, now: { 0 })), RequestTimes())
        for time in Array(0..<300) + stride(from: 300, to: 100_000, by: 97) + [99_999] {
            let isQuick = meter.countQuick(2, of: 4, queueTicks: 0, runTicks: UInt64(time))
            #expect(isQuick)
            times.count(2, takingMicroseconds: time)
        }
        #expect(meter.total[4].steps.elementsEqual(times.steps, by: ==))
    }

    @Test func `has no percentile without requests`() { #expect(RequestTimes().percentile(99) == nil) }

    @Test func `is split into its parts, without the wait for data`() {
        var timer = RequestTimer()
        timer.arrival = 100
        timer.beginRun(at: 130, 1)
        timer.turn(to: .locks, at: 135, 1)
        timer.beginRun(at: 155, 1)
        timer.turn(to: nil, at: 156, 1)
        timer.turn(to: .quorum, at: 9000, 1)

        let parts = timer.close(at: 9400, 1)

        #expect(RequestPart.allCases.map { parts[$0] } == [30, 0, 20, 6, 400, 0])
        #expect(parts.longest == .quorum && !timer.isOpen)
    }

    @Test func `is a finding after six slow seconds, and no more after ten quick ones`() {
        var slowness = Slowness()
        for time in stride(from: Int64(0), to: 5000, by: 10) { slowness.note(.disk, at: time) }
        #expect(slowness.causes(at: 5000).isEmpty)

        slowness.note(.disk, at: 20_000)
        #expect(slowness.causes(at: 29_000) == [.disk])
        #expect(slowness.causes(at: 30_000).isEmpty)
    }
}
