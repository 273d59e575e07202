// Decides when a node reads the terms of its archive. Each look costs two requests.

internal import ApusEngine

struct LookSchedule {
    struct Facts: Equatable {
        /// Whether the node is a primary with slots.
        var serves: Bool
        var role: StandbyRecord.Role
        /// Whether writes wait for a look.
        var isHolding: Bool
        var owesTerm: Bool
        var isReplica = false
    }

    /// A deposed side takes writes for at most so long after its archive has the later term.
    static let intervalMilliseconds: Int64 = 5000
    private static let urgentMilliseconds: Int64 = 500
    /// A replica gets the record of its primary. A primary without slots gets none, but answers `/writable`, too.
    private static let spareMilliseconds: Int64 = 30_000

    private var last: (facts: Facts, steadyTime: Int64)?

    func isDue(_ facts: Facts, at now: Int64) -> Bool {
        guard let last, (last.facts.serves, last.facts.role) == (facts.serves, facts.role) else { return true }
        let pause =
            switch (facts.serves, facts.isHolding || facts.owesTerm) {
            case (true, true): Self.urgentMilliseconds
            case (true, false), (false, true): Self.intervalMilliseconds
            case (false, false):
                facts.role == .absent && facts.isReplica ? Self.spareMilliseconds : Self.intervalMilliseconds
            }
        return now - last.steadyTime >= pause
    }

    mutating func noteLook(_ facts: Facts, at now: Int64) { last = (facts, now) }
}
