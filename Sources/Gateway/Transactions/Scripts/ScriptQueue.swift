// Decides which of a worker's scripts across shards run, by their CPU and their memory. The others wait in their order.
//
// Scripts that share a busy CPU all end late. So only a few run at once, and more if they mostly wait for the network.
// A script shows its size only while it runs. A long or large script without room is undone, and waits for its turn among
// the long scripts, where it holds nothing. Short scripts pass it there.

/// Has no clock of its own. Thread: the worker's.
final class ScriptQueue {
    /// The place of one request, which it keeps through all its attempts.
    final class Ticket {
        enum State { case away, waiting, running }

        fileprivate(set) var state = State.away
        fileprivate let number: Int
        fileprivate let wake: () -> Void
        fileprivate var isLong = false
        /// The demand that counts while it runs, or that it expects while it waits.
        fileprivate var demand = Demand.typical
        /// The memory at which an earlier attempt was undone.
        fileprivate var reservedByteCount = 0

        fileprivate init(_ number: Int, wake: @escaping () -> Void) {
            self.number = number
            self.wake = wake
        }
    }

    struct Demand {
        static let fullLoad = 1000
        static let typical = Demand(load: fullLoad / 2, byteCount: 128 << 10)

        /// The thousandths of a CPU that the script would use alone.
        var load: Int
        var byteCount: Int
    }

    private struct Lane {
        /// In the order of their numbers.
        var waiting: ArraySlice<Ticket> = []
        var running: [Ticket] = []
        var load = 0
    }

    private static let shortCapacity = 16 * Demand.fullLoad
    private static let longCapacity = 2 * Demand.fullLoad
    /// A script with more work is long, but counts as that only when the worker is behind.
    private static let longMicroseconds: Int64 = 10_000
    private static let lateMilliseconds: Int64 = 500

    /// The budget of all Lua states but the largest. Scripts begin only below half of it, so that they can grow.
    var byteLimit = 64 << 20
    private(set) var byteCount = 0
    private var short = Lane()
    private var long = Lane()
    private var ticketCount = 0

    /// Whether a script waits for memory that running ones have.
    var isShortOfMemory: Bool { [short.waiting.first, long.waiting.first].contains { $0.map(fits) == false } }

    /// - Parameter wake: called when the script may run after a wait.
    func makeTicket(wake: @escaping () -> Void) -> Ticket {
        ticketCount += 1
        return Ticket(ticketCount, wake: wake)
    }

    /// - Parameter isLong: whether the script is known to be long.
    func enter(_ ticket: Ticket, isLong: Bool = false) {
        assert(ticket.state == .away)
        ticket.isLong = ticket.isLong || isLong
        ticket.demand = Demand(
            load: ticket.isLong ? Demand.fullLoad : Demand.typical.load,
            byteCount: max(ticket.reservedByteCount, Demand.typical.byteCount)
        )
        ticket.state = .waiting
        withLane(of: ticket) { lane in
            let before = lane.waiting.lastIndex { $0.number < ticket.number }
            lane.waiting.insert(ticket, at: before.map { $0 + 1 } ?? lane.waiting.startIndex)
        }
        admit(wakingAllBut: ticket)
    }

    func leave(_ ticket: Ticket) {
        switch ticket.state {
        case .away: return
        case .waiting: withLane(of: ticket) { $0.waiting.removeAll { $0 === ticket } }
        case .running: stop(ticket)
        }
        ticket.state = .away
        admit()
    }

    /// Notes that a script needs no CPU for a while.
    func rest(_ ticket: Ticket, byteCount: Int) {
        guard ticket.state == .running else { return }
        change(ticket, to: Demand(load: 0, byteCount: byteCount))
        admit()
    }

    /// Notes the present demand of a script. Returns false if it has lost its turn, and must be undone.
    func keepsTurn(_ ticket: Ticket, with demand: Demand, workMicroseconds: Int64, ageMilliseconds: Int64) -> Bool {
        guard ticket.state == .running else { return true }
        let hasGrown = demand.byteCount > ticket.demand.byteCount
        change(ticket, to: Demand(load: demand.load, byteCount: max(demand.byteCount, ticket.reservedByteCount)))
        defer { admit() }
        if hasGrown, byteCount > byteLimit, !ticket.isLong || loadOfLongScripts(before: ticket) != nil,
            byteCount - largestByteCount > byteLimit
        {
            ticket.reservedByteCount = 2 * demand.byteCount
            return sendBack(ticket)
        }
        // Older scripts that have rested may need the CPU again.
        guard !ticket.isLong else {
            return long.load < 4 * Self.longCapacity || loadOfLongScripts(before: ticket) ?? 0 < 4 * Self.longCapacity
                || sendBack(ticket)
        }
        guard workMicroseconds > Self.longMicroseconds, ageMilliseconds > Self.lateMilliseconds || !long.waiting.isEmpty
        else { return true }
        guard loadOfLongScripts(before: ticket) ?? 0 < Self.longCapacity,
            ticket.number < long.waiting.first?.number ?? .max
        else { return sendBack(ticket) }
        stop(ticket)
        ticket.isLong = true
        start(ticket)
        return true
    }

    private var largestByteCount: Int { (short.running + long.running).lazy.map(\.demand.byteCount).max() ?? 0 }

    /// Returns nil if no older long script runs.
    private func loadOfLongScripts(before ticket: Ticket) -> Int? {
        let older = long.running.lazy.filter { $0.number < ticket.number }
        return older.isEmpty ? nil : older.reduce(0) { $0 + $1.demand.load }
    }

    private func fits(_ ticket: Ticket) -> Bool {
        let total = byteCount + ticket.demand.byteCount
        return total <= byteLimit / 2 || total - max(largestByteCount, ticket.demand.byteCount) <= byteLimit / 2
    }

    private func admit(wakingAllBut awake: Ticket? = nil) {
        while let next = takeNext() {
            start(next)
            if next !== awake { next.wake() }
        }
        assert(short.waiting.isEmpty && long.waiting.isEmpty || !short.running.isEmpty || !long.running.isEmpty)
    }

    /// The first script of a lane always runs, so neither lane starves the other.
    private func takeNext() -> Ticket? {
        if let next = long.waiting.first, long.running.isEmpty || long.load < Self.longCapacity && fits(next) {
            return long.waiting.popFirst()
        }
        let capacity = long.waiting.isEmpty ? Self.shortCapacity : 2 * Self.longCapacity
        guard let next = short.waiting.first, short.running.isEmpty || short.load < capacity && fits(next) else {
            return nil
        }
        return short.waiting.popFirst()
    }

    /// Returns false, for `keepsTurn`.
    private func sendBack(_ ticket: Ticket) -> Bool {
        stop(ticket)
        (ticket.state, ticket.isLong) = (.away, true)
        return false
    }

    private func start(_ ticket: Ticket) {
        ticket.state = .running
        withLane(of: ticket) { $0.running.append(ticket) }
        count(ticket, times: 1)
    }

    private func stop(_ ticket: Ticket) {
        withLane(of: ticket) { lane in
            if let index = lane.running.firstIndex(where: { $0 === ticket }) { lane.running.remove(at: index) }
        }
        count(ticket, times: -1)
    }

    private func change(_ ticket: Ticket, to demand: Demand) {
        count(ticket, times: -1)
        ticket.demand = demand
        count(ticket, times: 1)
    }

    private func count(_ ticket: Ticket, times factor: Int) {
        withLane(of: ticket) { $0.load += factor * ticket.demand.load }
        byteCount += factor * ticket.demand.byteCount
        assert(byteCount >= 0 && short.load >= 0 && long.load >= 0)
    }

    private func withLane(of ticket: Ticket, _ body: (inout Lane) -> Void) {
        if ticket.isLong { body(&long) } else { body(&short) }
    }
}
