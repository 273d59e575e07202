// Tests the logs behind SLOWLOG, COMMANDLOG and LATENCY.

import Testing

@testable import ApusEngine

@Suite struct `An incident log` {
    private func entry(_ number: Int64) -> CommandLog.Entry {
        CommandLog.Entry(number: number, unixMicroseconds: 0, amount: 1, arguments: [], address: "", clientName: [])
    }

    @Test func `keeps the newest entries of each kind apart`() {
        var log = IncidentLog()
        for number in 1...3 as ClosedRange<Int64> { log.add(entry(number), to: .slow, keeping: 2) }
        log.add(entry(4), to: .largeReply, keeping: 2)

        log.removeEntries(of: .largeReply)

        #expect(log.entries(of: .slow).map(\.number) == [2, 3])
        #expect(log.entries(of: .largeReply).isEmpty)
    }

    @Test func `tells whether a removed event had delays`() {
        var log = IncidentLog()
        log.noteDelay("command", milliseconds: 5, unixSeconds: 1)

        #expect(log.removeDelays(of: "command") == true)
        #expect(log.removeDelays(of: "command") == false)
    }
}
