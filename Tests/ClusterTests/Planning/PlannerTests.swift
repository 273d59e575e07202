// Tests the plans for random clusters: they reach their goal, and the rest of a plan follows from any point in it.

import ApusProtocol
import Testing

@testable import ApusCluster
@testable import ApusCoordination

@Suite struct `The planner` {
    private func layout(count: Int, hosts: Int = 1, zones: Int = 1, using random: inout SeededGenerator)
        -> ClusterLayout
    {
        let members = (0..<count).map { index in
            var member = ClusterLayout.Member(id: .random(using: &random), name: "n\(index)", host: "h\(index % hosts)")
            (member.zone, member.hasJoined) = ("z\(index % hosts % zones)", false)
            return member
        }
        return ClusterLayout(members.shuffled(using: &random))
    }

    private func reach(_ goal: PlanGoal, from start: ClusterLayout) throws -> ClusterLayout {
        try Planner.plan(start, for: goal).reduce(into: start) { $0.apply($1) }
    }

    @Test(arguments: 0..<30)
    func `separates the nodes of a shard, and continues an interrupted plan`(seed: UInt64) throws {
        var random = SeededGenerator(seed: seed)
        let (replicas, hosts) = (Int.random(in: 0...2, using: &random), 3 * Int.random(in: 1...2, using: &random))
        var layout = layout(count: hosts * (replicas + 1), hosts: hosts, zones: 3, using: &random)

        var steps = try Planner.plan(layout, for: .form(replicas: replicas))[...]
        while let step = steps.popFirst() {
            layout.apply(step)
            #expect(try Planner.plan(layout, for: .form(replicas: replicas)) == Array(steps))
        }

        #expect(layout.primaries.reduce(0) { $0 + $1.slots.count } == slotCount)
        for primary in layout.primaries {
            #expect(Set((layout.replicas(of: primary.id) + [primary]).map(\.zone)).count == replicas + 1)
        }
    }

    @Test(arguments: [(hosts: 2, zones: 1), (hosts: 100, zones: 2), (hosts: 1000, zones: 1)])
    func `separates the nodes of 500 shards`(hosts: Int, zones: Int) {
        var random = SeededGenerator(seed: 1)
        let members = layout(count: 1000, hosts: hosts, zones: zones, using: &random).members

        let shards = ReplicaPlacement.shards(of: members, count: 500)

        #expect(shards.allSatisfy { Set($0.map(\.host)).count == 2 && Set($0.map(\.zone)).count == zones })
    }

    @Test(arguments: 0..<10)
    func `balances random weights, and then moves nothing`(seed: UInt64) throws {
        var random = SeededGenerator(seed: seed)
        let start = try reach(
            .form(replicas: 0),
            from: layout(count: .random(in: 2...12, using: &random), using: &random)
        )
        let weights = (0..<slotCount).map { Double(Int.random(in: 0...($0 < 3000 ? 1000 : 10), using: &random)) }
        let goal = PlanGoal.balance(weights: weights, tolerance: 0.02)

        let end = try reach(goal, from: start)

        let loads = end.primaries.map { $0.slots.reduce(0) { $0 + weights[$1] } }
        #expect(loads.allSatisfy { abs($0 * Double(loads.count) / weights.reduce(0, +) - 1) <= 0.02 })
        #expect(try Planner.plan(end, for: goal).isEmpty)
    }

    @Test func `gives a hot slot a shard of its own`() throws {
        var random = SeededGenerator(seed: 1)
        let start = try reach(.form(replicas: 0), from: layout(count: 3, using: &random))
        let weights = (0..<slotCount).map { $0 == 7 ? 1e6 : 1 }

        let end = try reach(.balance(weights: weights, tolerance: 0.001), from: start)

        #expect(end.primaries.map(\.slots.count).sorted().first ?? 0 < 30)
    }

    @Test(arguments: 0..<20)
    func `removes any nodes without giving up a slot`(seed: UInt64) throws {
        var random = SeededGenerator(seed: seed)
        let start = try reach(.form(replicas: 1), from: layout(count: 8, using: &random))
        let leaving = start.members.shuffled(using: &random).prefix(.random(in: 1...7, using: &random)).map(\.id)

        let end = try reach(.remove(leaving), from: start)

        #expect(end.members.count == 8 - leaving.count && end.primaries.reduce(0) { $0 + $1.slots.count } == slotCount)
        #expect(end.members.allSatisfy { $0.primary.map { end.member($0)?.slots.isEmpty == false } ?? true })
    }
}
