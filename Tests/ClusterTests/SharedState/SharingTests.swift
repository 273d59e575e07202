// CLUSTER EVERYWHERE in simulated clusters.

import ApusSimulator
import Testing

@testable import ApusCluster
@testable import ApusCoordination

private func key(_ name: String) -> SharedKey { SharedKey(.user, Array(name.utf8)) }

extension Simulation {
    /// A running cluster with an authenticated bus. The nodes beyond `members` have not joined.
    fileprivate static func sharing(seed: UInt64 = 1, members: Int = 4, strangers: Int = 0) throws -> Simulation {
        var cluster = Simulation(seed: seed, nodeCount: members + strangers) { $1.isBusAuthenticated = true }
        cluster.shareSlots(amongFirst: members)
        for number in 1..<members { try cluster.meet(0, number) }
        cluster.run(for: .seconds(8))
        try #require(cluster.violation == nil && (0..<members).allSatisfy { cluster[$0].nodes.count == members })
        return cluster
    }

    fileprivate mutating func share(_ values: [SharedKey: [UInt8]?], on number: Int) throws(SharingRefusal) {
        _ = try administer(number) { (state, now) throws(SharingRefusal) in try state.share(values, at: now) }
    }

    fileprivate func reports(of number: Int) -> [SharingReport] {
        effects(of: number).compactMap { if case .sharingDidEnd(_, let report) = $0 { report } else { nil } }
    }

    fileprivate var hasOneTable: Bool { running.allSatisfy { self[$0].sharedTable == self[running[0]].sharedTable } }

    fileprivate func ids(_ numbers: Int...) -> [NodeID] { numbers.map { self[$0].myself.id }.sorted() }
}

@Suite struct `Shared state` {
    @Test(arguments: 0..<30 as Range<UInt64>)
    func `ends with the last change of each name after partitions, restarts and a join`(seed: UInt64) throws {
        var (cluster, random) = (
            try Simulation.sharing(seed: seed, members: 5, strangers: 1), SeededGenerator(seed: seed)
        )
        var expected: [SharedKey: SharedEntry] = [:]
        for step in 0..<40 as Range<UInt8> {
            let number = Int.random(in: 0..<5, using: &random)
            switch Int.random(in: 0..<8, using: &random) {
            case _ where !cluster.running.contains(number): cluster.start(number)
            case 0: cluster.partition(Array((0..<5).shuffled(using: &random).prefix(2)))
            case 1: cluster.heal()
            case 2: cluster.crash(number, silently: Bool.random(using: &random))
            default:
                let name = key("user\(Int.random(in: 0..<4, using: &random))")
                try cluster.share([name: Bool.random(using: &random) ? [step] : nil], on: number)
                expected[name] = cluster[number].sharedTable[name]
            }
            cluster.run(for: .milliseconds(Int.random(in: 50...1500, using: &random)))
        }
        cluster.heal()
        for number in 0..<5 where !cluster.running.contains(number) { cluster.start(number) }
        try cluster.meet(0, 5)

        let hasConverged = cluster.run(within: .seconds(20)) { $0.hasOneTable }

        #expect(hasConverged && cluster.violation == nil)
        #expect(cluster[5].sharedTable.entries == expected.values.sorted { $0.version < $1.version })
    }

    @Test func `is confirmed by the members that can be reached`() throws {
        var cluster = try Simulation.sharing()
        cluster.partition([3])

        try cluster.share([key("app"): [1]], on: 0)
        cluster.run(for: .seconds(6))

        #expect(cluster.reports(of: 0).map(\.confirmed) == [cluster.ids(0, 1, 2)])
        #expect(cluster.reports(of: 0).map(\.pending) == [cluster.ids(3)])
    }

    @Test(arguments: 0..<5 as Range<UInt64>)
    func `is confirmed at once by members that have just met`(seed: UInt64) throws {
        var cluster = Simulation(seed: seed, nodeCount: 6, nodeTimeout: .seconds(60)) { $1.isBusAuthenticated = true }
        for number in 1..<6 { try cluster.meet(0, number) }
        cluster.run(for: .milliseconds(500))

        try cluster.share([key("app"): [1]], on: 0)
        cluster.run(for: .seconds(1))

        #expect(cluster.reports(of: 0).map(\.confirmed.count) == [6])
    }

    @Test func `reports a change that a newer one has replaced`() throws {
        var cluster = try Simulation.sharing(members: 2)
        cluster.slow(0, byMilliseconds: 300)

        try cluster.share([key("app"): [1]], on: 0)
        cluster.run(for: .milliseconds(50))
        try cluster.share([key("app"): [2]], on: 1)
        cluster.run(for: .seconds(2))

        #expect(
            cluster.reports(of: 0).map(\.failures) == [[cluster[1].myself.id: "A newer change has replaced this one."]]
        )
        #expect(cluster.hasOneTable && cluster[0].sharedTable[key("app")]?.value == [2])
    }

    @Test func `reaches a member through another one`() throws {
        var cluster = try Simulation.sharing()
        try cluster.share([key("first"): [1]], on: 0)
        cluster.run(for: .seconds(1))
        cluster.cut(from: 0, to: 3)

        try cluster.share([key("second"): [2]], on: 0)

        let hasConverged = cluster.run(within: .seconds(20)) { $0.hasOneTable }
        #expect(hasConverged)
    }

    @Test func `is full at its limit, and reaches a new member once`() throws {
        var cluster = try Simulation.sharing(strangers: 1)
        let value = [UInt8](repeating: 1, count: 1_000_000)
        for number in 0..<8 { try cluster.share([key("large\(number)"): value], on: 0) }
        #expect(throws: SharingRefusal(reason: "A cluster shares at most 8388608 bytes.")) {
            try cluster.share([key("more"): value], on: 0)
        }
        try cluster.share([key("large0"): nil], on: 0)
        cluster.run(for: .seconds(1))

        try cluster.meet(0, 4)
        cluster.run(for: .seconds(10))

        #expect(cluster.hasOneTable && (7_000_000..<8_000_000).contains(cluster[4].statistics.bytesReceived))
    }

    @Test func `has a limited number of names`() throws {
        var cluster = try Simulation.sharing(members: 1)
        let names = (0..<SharedTable.entryLimit).map { (key("\($0)"), [UInt8]?.none) }
        try cluster.share(Dictionary(uniqueKeysWithValues: names), on: 0)

        #expect(throws: SharingRefusal.self) { try cluster.share([key("more"): [1]], on: 0) }
        try cluster.share([key("0"): [1]], on: 0)
    }

    @Test func `causes no traffic while it is empty`() throws {
        let byteCounts = try [false, true].map { isAuthenticated in
            var cluster = Simulation(seed: 1, nodeCount: 2) { $1.isBusAuthenticated = isAuthenticated }
            try cluster.meet(0, 1)
            cluster.run(for: .seconds(20))
            return cluster[0].statistics.bytesSent
        }
        #expect(byteCounts[0] == byteCounts[1] && byteCounts[0] > 0)
    }

    @Test func `is refused while a member does not take part`() throws {
        var cluster = try Simulation.sharing()
        cluster.configure(3) { $0.isBusAuthenticated = false }
        cluster.run(for: .seconds(3))

        for number in [0, 3] {
            #expect(throws: SharingRefusal.self) { try cluster.share([key("app"): [1]], on: number) }
        }
        #expect(cluster.running.allSatisfy { cluster[$0].sharedTable.isEmpty })
    }

    @Test(arguments: [(true, false), (false, false), (true, true)])
    func `is accepted only on a link with the present secret`(isAuthenticated: Bool, hasFormerSecret: Bool) throws {
        var state = try Simulation.sharing(members: 2)[0]
        let sender = state.nodes.indices[1]
        let link = try #require(state.nodes[sender].inbound)
        (state.core.configuration.isBusAuthenticated, state.core.links[link].hasFormerSecret) = (
            isAuthenticated, hasFormerSecret
        )
        state.secretChange.remove(sender)
        let entry = SharedEntry(key("app"), value: [1], counter: 1, node: state.nodes[sender].id)

        state.handle(.received(SharedMessage.change(number: 1, [entry]).packet, on: link), at: state.core.now)

        #expect(state.sharedTable.isEmpty == (!isAuthenticated || hasFormerSecret))
    }

    @Test func `reaches 200 nodes within two seconds`() throws {
        var measurement = Measurement(nodeCount: 200, seed: 1) { $1.isBusAuthenticated = true }
        measurement.run(for: .seconds(1))

        let time = try #require(try measurement.timeToShare())

        #expect(time < .seconds(2))
    }
}
