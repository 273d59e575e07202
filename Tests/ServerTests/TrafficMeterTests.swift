// Tests the counters and rates of a worker's connections.

import Testing

@testable import ApusServer

@Suite struct `A traffic meter` {
    @Test func `counts bytes and system calls`() {
        var meter = TrafficMeter()

        for count in [10, 20] { meter.noteRead(byteCount: count) }
        meter.noteWrite(byteCount: 5)

        #expect(meter.counters.receivedBytes == 30 && meter.counters.readCount == 2)
        #expect(meter.counters.sentBytes == 5 && meter.counters.writeCount == 1)
    }

    @Test func `derives its rates from the counters`() {
        var meter = TrafficMeter()

        for tick: Int64 in 0...16 {
            meter.noteRead(byteCount: 50)
            meter.updateRates(commandCount: tick, at: tick * 100)
        }

        #expect(meter.rates.received.perSecond == 500 && meter.rates.commands.perSecond == 10)
    }
}
