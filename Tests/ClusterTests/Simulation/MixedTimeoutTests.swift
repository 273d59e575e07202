// Tests that a lease ends before its successor begins, whatever the node timeouts are and whenever they change.

import ApusSimulator
import Testing

@testable import ApusCluster

@Suite struct `Different node timeouts` {
    private func cluster(seed: UInt64, seconds: Int) throws -> FailoverCluster {
        var failover = try FailoverCluster(seed: seed, primaries: 3, replicasEach: 1, nodeTimeout: .seconds(seconds))
        failover.step = .milliseconds(10)
        return failover
    }

    private func set(_ seconds: Int, on numbers: some Sequence<Int>, in failover: inout FailoverCluster) {
        for number in numbers { failover.cluster.configure(number) { $0.nodeTimeout = .seconds(seconds) } }
    }

    /// Returns the time that a successor of the first primary takes. The primary must be isolated.
    private func timeToReplace(_ failover: inout FailoverCluster) throws -> Duration {
        let start = failover.cluster.now
        let isReplaced = failover.run(within: .seconds(60)) { $0.owner(ofShare: 0).map { $0 != 0 } ?? false }
        try #require(isReplaced)
        failover.run(for: .seconds(1))
        #expect(failover.violations.isEmpty, "\(failover.violations.first ?? "")")
        return failover.cluster.now - start
    }

    @Test(arguments: [0, 5, 30, 150, 3000])
    func `give a slot one owner, however soon a primary is cut off after it has raised its own`(delay: Int) throws {
        var failover = try cluster(seed: UInt64(delay), seconds: 2)
        set(20, on: [0], in: &failover)
        failover.run(for: .milliseconds(delay))

        failover.isolate(0)

        _ = try timeToReplace(&failover)
    }

    @Test(arguments: [0, 5, 30, 150, 3000])
    func `give a slot one owner while all are lowered`(delay: Int) throws {
        for lowered in [1..<6, 0..<6] {
            var failover = try cluster(seed: UInt64(delay), seconds: 20)
            set(2, on: lowered, in: &failover)
            failover.run(for: .milliseconds(delay))

            failover.isolate(0)

            _ = try timeToReplace(&failover)
        }
    }

    @Test func `are remembered by voters that restart`() throws {
        var failover = try cluster(seed: 1, seconds: 30)
        set(2, on: 1..<6, in: &failover)
        failover.run(for: .seconds(1))

        failover.isolate(0)
        for number in [1, 2] {
            failover.cluster.crash(number)
            failover.cluster.start(number)
        }

        #expect(try timeToReplace(&failover) > .seconds(30))
    }

    @Test(arguments: 0..<3)
    func `end no lease when they are lowered, and then make failovers quick`(seed: UInt64) throws {
        var failover = try cluster(seed: seed, seconds: 20)
        failover.run(for: .seconds(7))

        for number in 0..<6 {
            set(2, on: [number], in: &failover)
            let hasStopped = failover.run(within: .seconds(1)) { each in (0..<3).contains { !each.serves($0) } }
            #expect(!hasStopped)
        }
        failover.run(for: .seconds(2))
        failover.isolate(0)

        #expect(try timeToReplace(&failover) < .seconds(6))
    }

    @Test func `lengthen a lease only when all members know`() throws {
        var failover = try cluster(seed: 1, seconds: 2)
        failover.cluster.pause(4)
        set(20, on: [0], in: &failover)
        failover.run(for: .seconds(1))
        let timeoutWithoutOne = failover.cluster[0].core.leaseTimeout

        failover.cluster.resume(4)
        failover.run(for: .seconds(1))

        #expect(timeoutWithoutOne == .seconds(2))
        #expect(failover.cluster[0].core.leaseTimeout == .seconds(20))
    }

    @Test(arguments: [("3000", true), ("0", true), ("-1", false), ("1099511627777", false), ("3s", false)])
    func `are read from nodes.conf within their bounds`(value: String, isValid: Bool) {
        var record = TimeoutRecord()

        let isRead = record.read("leaseTimeout", value[...]) && record.read("longestNodeTimeout", value[...])

        #expect(isRead == isValid)
        #expect(record.text == (isValid ? " leaseTimeout \(value) longestNodeTimeout \(value)" : ""))
    }
}
