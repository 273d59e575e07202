// Tests when a sick primary resigns, and what a node does that cannot save nodes.conf.

import ApusSimulator
import Testing

@testable import ApusCluster

@Suite struct `Sick nodes` {
    /// The first primary has the replicas 3 and 6.
    private func cluster(
        seed: UInt64 = 1,
        _ change: @escaping (inout ClusterConfiguration) -> Void = { _ in }
    ) throws -> FailoverCluster {
        var failover = try FailoverCluster(seed: seed, primaries: 3, replicasEach: 2, nodeTimeout: .seconds(3))
        for number in 0..<9 {
            failover.cluster.configure(number) {
                ($0.autopilot.isOn, $0.isBusAuthenticated, $0.autopilot.replicaCount) = (true, true, 2)
                ($0.replicaWriteQuorum, $0.requiresFullCoverage) = (1, false)
                change(&$0)
            }
        }
        failover.step = .milliseconds(20)
        failover.run(for: .seconds(2))
        return failover
    }

    /// Runs while the disks of these nodes hang.
    private func run(_ failover: inout FailoverCluster, seconds: Int, hanging numbers: Int...) {
        for _ in 0..<10 * seconds {
            for number in failover.cluster.running {
                var signs = VitalSigns()
                if numbers.contains(number) { signs.diskWait = .seconds(1) }
                failover.cluster.handle(.vitalSigns(signs), on: number)
            }
            failover.run(for: .milliseconds(100))
        }
        #expect(failover.violations.isEmpty, "\(failover.violations.first ?? "")")
    }

    @Test(arguments: 0..<4, [0, 1])
    func `are replaced by the fit replica`(seed: UInt64, quorum: Int) throws {
        var failover = try cluster(seed: seed) { $0.replicaWriteQuorum = quorum }
        let (sick, fit) = seed.isMultiple(of: 2) ? (3, 6) : (6, 3)
        failover.cluster.handle(.canSave(false), on: sick)

        run(&failover, seconds: 13, hanging: 0, sick)

        #expect(failover.owner(ofShare: 0) == fit)
        #expect(failover.serves(fit) && failover.replicas(of: fit).contains(0))
    }

    @Test func `stay if all replicas are sick, too`() throws {
        var failover = try cluster()

        run(&failover, seconds: 20, hanging: 0, 3, 6)

        #expect(failover.serves(0))
    }

    @Test func `stay if the directive says so`() throws {
        var failover = try cluster { $0.autopilot.replacesSickPrimaries = false }

        run(&failover, seconds: 20, hanging: 0)

        #expect(failover.serves(0))
    }

    @Test func `stay if the successor would lack its quorum`() throws {
        var failover = try cluster()
        failover.cluster.crash(6)

        run(&failover, seconds: 20, hanging: 0)

        #expect(failover.serves(0))
    }

    @Test func `stay if another voter cannot save its vote`() throws {
        var failover = try cluster()
        failover.cluster.handle(.canSave(false), on: 1)

        run(&failover, seconds: 20, hanging: 0)

        #expect(failover.serves(0) && failover.serves(1))
    }

    @Test(arguments: 0..<4)
    func `resign one after the other if there are only three voters`(seed: UInt64) throws {
        var failover = try cluster(seed: seed)

        for _ in 0..<25 {
            run(&failover, seconds: 1, hanging: 0, 1)
            #expect(failover.serves(2))
        }

        #expect(failover.owner(ofShare: 0) != 0 && failover.owner(ofShare: 1) != 1)
    }

    @Test func `do not pass a role on twice`() throws {
        var failover = try cluster()
        run(&failover, seconds: 13, hanging: 0)
        let successor = try #require(failover.owner(ofShare: 0))
        #expect(successor != 0)

        run(&failover, seconds: 30, hanging: successor)

        #expect(failover.serves(successor))
    }

    @Test func `go on if no election follows`() throws {
        var failover = try cluster()
        while !failover.cluster[0].core.standing.hasResigned { run(&failover, seconds: 1, hanging: 0) }
        for number in [3, 6] { failover.cluster.handle(.canSave(false), on: number) }

        run(&failover, seconds: 20, hanging: 0)

        #expect(failover.serves(0))
    }

    @Test(arguments: 0..<12)
    func `keep their lease through a stall of two seconds`(seed: UInt64) throws {
        var failover = try cluster(seed: seed)
        failover.run(for: .milliseconds(60 * seed))

        for _ in 0..<20 {
            let end = try #require(failover.cluster[0].core.standing.leaseEnd)
            #expect(end - failover.cluster.time(of: 0) > .milliseconds(2020))
            failover.run(for: .milliseconds(40))
        }
    }
}

@Suite struct `The fitness of a node` {
    private var gauge = FitnessGauge()
    private var now = Instant(milliseconds: 0)

    private mutating func tick(_ count: Int = 1, wait: Duration = .zero, pause: Duration = .zero) {
        for _ in 0..<count {
            var signs = VitalSigns()
            (signs.diskWait, signs.pause, now) = (wait, pause, now + .milliseconds(100) + pause)
            gauge.add(signs, at: now)
        }
    }

    @Test mutating func `is not harmed by one long pause`() {
        tick(pause: .seconds(9))
        #expect(gauge.fitness == .delays)

        tick(100)
        #expect(gauge.fitness.isEmpty)
    }

    @Test mutating func `shows a disk that hangs, and asks for relief only while it does`() {
        tick(45, wait: .seconds(1))
        #expect(gauge.fitness.contains(.diskStalls) && !gauge.needsRelief)

        tick(30, wait: .seconds(1))
        #expect(gauge.needsRelief)

        tick()
        #expect(gauge.fitness.isSick && !gauge.needsRelief)
    }

    @Test mutating func `shows a slow disk for which each reply waits`() {
        for count in 0..<100 {
            var signs = VitalSigns()
            signs.replyWait = .milliseconds(100 * (count % 4))
            (signs.diskWait, now) = (signs.replyWait, now + .milliseconds(100))
            gauge.add(signs, at: now)
        }

        #expect(gauge.fitness.contains(.diskStalls))
    }

    @Test mutating func `shows a process that stalls again and again, and does not blame its disk`() {
        tick(4, wait: .seconds(3), pause: .milliseconds(2500))

        #expect(gauge.fitness == [.processStalls, .delays] && gauge.needsRelief)
    }

    @Test func `survives the bus, and no payload is a crash`() {
        var random = SeededGenerator(seed: 1)
        for _ in 0..<1000 {
            let fitness = Fitness(rawValue: .random(in: 0 ... .max, using: &random))
            let payload = fitness.message.payload.prefix(.random(in: 0...2, using: &random))
            let message = ModuleMessage(module: fitness.message.module, type: 0, payload: Array(payload))
            #expect(Fitness(message) == (payload.count == 2 ? fitness : nil))
        }
    }
}
