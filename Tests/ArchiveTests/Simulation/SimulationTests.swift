// Runs the rules of the archive through faults of nodes, clocks and the store.

import ApusArchiveRules
import ApusCluster
import ApusProtocol
import Testing

@testable import ApusArchive

@Suite struct `A simulated archive` {
    typealias Event = ArchiveWorld.Event

    @Test(arguments: 1...12 as ClosedRange<UInt64>)
    func `gives the data of each time, or has a finding`(seed: UInt64) throws {
        let world = ArchiveWorld(seed: seed, shardCount: seed % 2 == 0 ? 3 : 0)
        let possible = Event.allCases.filter {
            $0.applies(isClustered: world.isClustered) && (seed % 3 == 0 || !$0.isHarmful)
        }
        var events: [Event] = []
        for _ in 0..<8 {
            events.append(possible[world.number(possible.indices)])
            world.undergo(events[events.count - 1])
            let violations = try world.history.check(world)
            try #require(
                violations == [],
                "seed \(seed): \(events.map { "\($0)" }) \(world.primaries.compactMap(\.status.failure))"
            )
        }
    }

    @Test(
        arguments: [
            (.noTakeovers, 0, [.frozenPrimary], .wrongData),
            (.noTakeovers, 3, [.adoption], .wrongData),
            (.noDonors, 3, [.shardWithoutStore], .wrongData),
            (.agesByClock, 3, [.failover, .failover, .restartWithWrongClock], .lostTime),
        ] as [(ArchiveWorld.Flaw, Int, [Event], ArchiveHistory.Violation)]
    )
    func `needs each rule`(
        flaw: ArchiveWorld.Flaw,
        shardCount: Int,
        events: [Event],
        expected: ArchiveHistory.Violation
    ) throws {
        func violations(_ flaw: ArchiveWorld.Flaw?) throws -> Set<ArchiveHistory.Violation> {
            try (UInt64(1)...3).reduce(into: []) { found, seed in
                let world = ArchiveWorld(seed: seed, shardCount: shardCount, flaw: flaw)
                for event in events { world.undergo(event) }
                found.formUnion(try world.history.check(world))
            }
        }
        #expect(try violations(flaw).contains(expected))
        #expect(try violations(nil) == [])
    }

    @Test func `costs each shard the same, however many there are`() {
        let costs = [2, 8].map { count in
            let world = ArchiveWorld(seed: 1, shardCount: count)
            world.run(seconds: 200, isRecorded: false)
            return (requests: world.bucket.requestCount / count, names: world.bucket.listedCount / count)
        }
        #expect(costs[1].requests <= costs[0].requests && costs[1].names < costs[0].names * 5 / 4)
    }

    @Test func `gives a failing store growing pauses`() {
        let world = ArchiveWorld(seed: 1, shardCount: 0)
        (world.bucket.isDown, world.bucket.requestCount) = (true, 0)
        world.run(seconds: 300, isRecorded: false)
        #expect((15...35).contains(world.bucket.requestCount))
    }

    @Test func `keeps no object that is much older than the retention`() {
        let world = ArchiveWorld(seed: 1, shardCount: 2, retention: "3m")
        world.bucket.lifetime = .max
        world.run(seconds: 700, isRecorded: false)
        #expect(world.bucket.objects.filter { world.now - $1.writtenAt > 360_000 }.keys.sorted() == [])
    }

    @Test(arguments: [ArchiveWorld.Event.restart, .failover])
    func `deletes nothing for a shorter retention in its first day`(event: ArchiveWorld.Event) {
        let world = ArchiveWorld(seed: 1, shardCount: 1, retention: "1h")
        world.run(seconds: 40, isRecorded: false)
        let names = Set(world.bucket.objects.keys)
        world.change(retention: "10s")
        for _ in 0..<2 {
            world.undergo(event)
            world.run(seconds: 70, isRecorded: false)
        }
        #expect(names.subtracting(world.bucket.objects.keys) == [])
        #expect(world.bucket.objects.keys.count { $0.contains("base/") } <= 3)
    }

    @Test func `follows a shorter retention after a day, and a longer one at once`() throws {
        let (hour, day): (Int64, Int64) = (3_600_000, 86_400_000)
        var report = AuditReport(at: 1)
        report.retention = HeldRetention(7 * day)
        func audit(after milliseconds: Int64, setting: Int64) throws -> Int64? {
            report = try report.encoded.withBytes { try AuditReport($0) }
            report.retention?.advance(by: milliseconds, setting: setting)
            return report.retention?.applied(to: setting)
        }
        #expect(try audit(after: 2 * day, setting: 2 * hour) == 7 * day)
        #expect(try audit(after: day - 1, setting: 2 * hour) == 7 * day)
        #expect(try audit(after: 1, setting: hour) == 7 * day)
        #expect(try audit(after: day - 1, setting: hour) == 7 * day)
        #expect(try audit(after: 1, setting: hour) == hour)
        #expect(try audit(after: 1, setting: 0) == 0)
        #expect(try audit(after: 1, setting: 30 * day) == 0)

        // The report of version 1.3 ends before the flag of the retention.
        report = try Array(AuditReport(at: 1).encoded.dropLast()).withBytes { try AuditReport($0) }
        #expect(try audit(after: hour, setting: hour) == 0)
        #expect(try audit(after: day, setting: hour) == hour)
    }

    @Test func `has a report and an inventory that survive damage`() throws {
        let world = ArchiveWorld(seed: 1, shardCount: 2)
        world.undergo(.failover)
        let archive = try #require(try Archive(MemoryStore(world.bucket), Envelope(keyFile: "")))
        let (report, inventory) = (try #require(try archive.report()), try #require(try archive.inventory()))
        #expect(try report.encoded.withBytes { try AuditReport($0) } == report)
        var random = SeededGenerator(seed: 81)
        for _ in 0..<300 {
            #expect(random.damage(report.encoded).withBytes { try? AuditReport($0) }?.time ?? 0 >= 0)
            let catalog = random.damage(inventory.encoded).withBytes { try? Inventory($0) }?.catalog()
            #expect(catalog.map { WallClock($0).spans.count >= $0.windows.count } != false)
        }
    }
}
