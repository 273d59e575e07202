// Tests the histogram of command durations behind LATENCY and INFO.

import Testing

@testable import ApusEngine

@Suite struct `A latency histogram` {
    @Test func `knows percentiles with a precision of one sixteenth`() {
        let histogram = LatencyHistogram()
        for ticks in 1...10_000 { histogram.record(UInt64(ticks)) }

        #expect(histogram.distribution.total == 10_000)
        for percent in [1.0, 25, 50, 90, 99, 99.9, 100] {
            let exact = percent * 100
            let found = histogram.distribution.percentile(percent)
            #expect(found >= exact && found <= max(exact * 1.07, 18), "\(percent) %: \(found) for \(exact)")
        }
        #expect(histogram.distribution.count(upTo: 1e9) == 10_000)
    }

    @Test func `has memory only for the octaves in use, and keeps its counts as it grows`() {
        let histogram = LatencyHistogram()
        for ticks: UInt64 in [1100, 5000, 300] { histogram.record(ticks) }
        #expect(histogram.kept.count == 5 * 16)

        for ticks: UInt64 in [.max, 0] { histogram.record(ticks) }

        #expect([20, 400, 1200, 6000, 1e20].map { histogram.distribution.count(upTo: $0) } == [1, 2, 3, 4, 5])
    }

    @Test func `divides the duration of a batch among its calls`() {
        let histogram = LatencyHistogram()
        histogram.record(32_000, of: 32)

        #expect(histogram.distribution.total == 32)
        #expect(histogram.distribution.count(upTo: 999) == 0)
        #expect(histogram.distribution.count(upTo: 1100) == 32)
    }

    @Test func `attributes a delay in a batch to one call`() {
        let histogram = LatencyHistogram()
        histogram.record(3200, of: 32)
        histogram.record(32_000_000, of: 32)

        #expect(histogram.distribution.total == 64)
        #expect(histogram.distribution.count(upTo: 110) == 63)
        #expect(histogram.distribution.percentile(100) > 31_000_000)
    }

    @Test func `does not let a delay change the typical duration`() {
        let histogram = LatencyHistogram()
        histogram.record(64_000_000, of: 1)
        histogram.record(32_000_000, of: 32)

        #expect(histogram.distribution.total == 33)
        #expect(histogram.distribution.count(upTo: 17) == 31)
        #expect(histogram.distribution.count(upTo: 70_000_000) == 33)
    }

    @Test func `accepts extreme durations`() {
        let histogram = LatencyHistogram()
        histogram.record(0)
        histogram.record(.max)

        #expect(histogram.distribution.total == 2)
        #expect(histogram.distribution.percentile(100) > 1e12)
    }

    @Test func `adds up to one that has recorded all durations`() throws {
        let (whole, parts) = (LatencyHistogram(), (0..<3).map { _ in LatencyHistogram() })
        for number in UInt64(1)...3000 {
            whole.record(number * number)
            parts[Int(number % 7 % 3)].record(number * number)
        }
        let sum = try #require(LatencyDistribution(sumOf: parts.map(\.distribution)))

        #expect(sum.total == 3000)
        for percent in [0, 0.1, 50, 99.9, 100] {
            #expect(sum.percentile(percent) == whole.distribution.percentile(percent))
        }
        #expect(sum.count(upTo: 1e6) == whole.distribution.count(upTo: 1e6))
        #expect(LatencyDistribution(sumOf: []) == nil)
    }
}
