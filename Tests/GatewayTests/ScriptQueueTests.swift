// Tests the order and the limits in which scripts across shards run.

import Testing

@testable import ApusTransactions

@Suite struct `The queue of scripts` {
    private let queue = ScriptQueue()

    private func enter(_ count: Int) -> [ScriptQueue.Ticket] {
        (0..<count).map { _ in
            let ticket = queue.makeTicket {}
            queue.enter(ticket)
            return ticket
        }
    }

    private func note(_ ticket: ScriptQueue.Ticket, load: Int = 1000, byteCount: Int = 1000, isLate: Bool = false)
        -> Bool
    {
        let demand = ScriptQueue.Demand(load: load, byteCount: byteCount)
        return queue.keepsTurn(
            ticket,
            with: demand,
            workMicroseconds: isLate ? 50_000 : 100,
            ageMilliseconds: isLate ? 600 : 1
        )
    }

    @Test(arguments: [(1000, 32), (20, 300)])
    func `runs more scripts at once if they mostly wait for the network`(load: Int, expected: Int) {
        let tickets = enter(300)

        for ticket in tickets { #expect(note(ticket, load: load)) }

        #expect(tickets.map(\.state) == (0..<300).map { $0 < expected ? .running : .waiting })
    }

    @Test func `runs long scripts in their order, and lets a short one pass`() {
        let tickets = enter(5)

        #expect(tickets.map { note($0, isLate: true) } == [true, true, false, false, false])
        for ticket in tickets[2...].reversed() { queue.enter(ticket) }
        queue.leave(tickets[0])

        #expect(tickets.map(\.state) == [.away, .running, .running, .waiting, .waiting])
        #expect(enter(1)[0].state == .running)
    }

    @Test func `gives the CPU of a script that waits for a shard to the next`() {
        let tickets = enter(33)

        queue.rest(tickets[5], byteCount: 1000)

        #expect(tickets[32].state == .running)
    }

    @Test func `keeps all Lua states but the largest within the budget`() {
        queue.byteLimit = 8 << 20

        #expect(enter(5).map { note($0, byteCount: 3 << 20) } == [true, true, true, false, false])
    }

    @Test(arguments: 0..<20 as Range<UInt64>)
    func `completes every script of a random load`(seed: UInt64) throws {
        var (random, tickets) = (Random(state: seed), enter(60))
        while !tickets.isEmpty {
            let ticket = try #require(tickets.filter { $0.state == .running }.randomElement(using: &random))
            if random.next() % 4 == 0 {
                queue.leave(ticket)
                tickets.removeAll { $0 === ticket }
            } else if !note(ticket, byteCount: 1 << (random.next() % 28), isLate: random.next() % 2 == 0) {
                queue.enter(ticket)
            }
        }
        #expect(queue.byteCount == 0)
    }
}
