// Tests which times a set of objects can restore. Times are seconds here, and each second has ten bytes of log.

import ApusCluster
import ApusProtocol
import Testing

@testable import ApusArchive

@Suite struct `The catalog of an archive` {
    private static let (all, low, high) = (SlotSet(0..<slotCount), SlotSet(0..<100), SlotSet(100..<slotCount))

    private func timeline(
        _ id: TimelineID,
        _ seconds: Range<Int64>,
        after parent: (id: TimelineID, second: Int64)? = nil,
        bases: [Int64]? = nil,
        lacking: Int64? = nil,
        skew: Int64 = 0,
        during skewed: Range<Int64> = 0..<Int64.max,
        claims: [Int64: Claim] = [0: Claim(owning: all)]
    ) -> ArchivedTimeline {
        let start = 10 * (parent?.second ?? seconds.lowerBound)
        func offset(_ second: Int64) -> Int64 { start + 10 * (second - seconds.lowerBound) }
        var (timeline, origin) = (ArchivedTimeline(id), TimelineOrigin(offset: start, time: 1000 * seconds.lowerBound))
        if let parent { (origin.parent, origin.predecessor, origin.predecessorEnd) = (parent.id, parent.id, start) }
        timeline.notes = claims.sorted { $0.key < $1.key }.enumerated().map {
            Note(serial: Int64($0 + 1), time: max(origin.time, 1000 * $1.key), origin: origin, claim: $1.value)
        }
        for second in seconds where second != lacking {
            let (time, serial) = (1000 * (second + 1), Int64(claims.count { $0.key <= second }))
            timeline.add(
                ObjectName(
                    .log(
                        offset(second)..<offset(second + 1),
                        serial: serial,
                        wallTime: time + (skewed.contains(second) ? skew : 0)
                    ),
                    of: id,
                    at: time
                )
            )
        }
        for second in bases ?? [seconds.lowerBound] {
            timeline.add(ObjectName(.base(offset: offset(second), index: 0, count: 1), of: id, at: 1000 * second))
        }
        return timeline
    }

    private func legs(_ catalog: Catalog, at second: Int64) -> [[TimelineID]]? {
        catalog.cut(at: 1000 * second)?.parts.map { $0.route.legs.map(\.timeline.id) }
    }

    @Test func `spans the time in which a shard has no primary`() {
        let catalog = Catalog([timeline(1, 0..<10), timeline(2, 15..<20, after: (1, 9), bases: [18])])
        #expect(catalog.windows == [0..<20_000])
        #expect([12, 16, 19].map { legs(catalog, at: $0) } == [[[1]], [[1, 2]], [[2]]])
    }

    @Test func `has a gap if the end of the predecessor is missing`() {
        let catalog = Catalog([timeline(1, 0..<8), timeline(2, 15..<20, after: (1, 10), bases: [18])])
        #expect(catalog.windows == [0..<8000, 18_000..<20_000] && catalog.cut(at: 12_000) == nil)
    }

    @Test(arguments: [(Beginning.empty, 14_999, 15_000), (.empty, 15_000, 18_000), (.otherData, 14_999, 18_000)])
    func `needs no snapshot after a restart without files`(beginning: Beginning, first: Int64, start: Int64) {
        var restarted = timeline(2, 15..<20, bases: [18])
        var origin = restarted.notes[0].origin
        (origin.predecessor, origin.predecessorEnd) = (1, 100)
        restarted.notes = [Note(serial: 1, time: origin.time, origin: origin, claim: Claim(owning: Self.all))]
        restarted.notes[0].provenance = Provenance(shard: nil, beginning: beginning)
        for time in [first, 18_000] { restarted.add(ObjectName(.definitions, of: 2, at: time)) }

        let catalog = Catalog([timeline(1, 0..<10), restarted])

        #expect((15..<20).map { catalog.cut(at: 1000 * $0) != nil } == (15..<20).map { 1000 * $0 >= start })
        #expect(catalog.cut(at: 19_000)?.parts.map(\.route.base.time) == [18_000])
    }

    @Test func `uses no replaced primary in place of a missing object`() {
        let successor = timeline(2, 10..<20, after: (1, 9), lacking: 12, claims: [0: Claim(owning: Self.all, epoch: 2)])
        let catalog = Catalog([timeline(1, 0..<16), successor, timeline(3, 17..<18, after: (1, 16))])
        #expect(catalog.windows == [0..<12_000] && catalog.endsWithHole)
    }

    @Test func `follows a primary that wins its slots back`() {
        let first = timeline(
            1,
            0..<20,
            claims: [0: Claim(owning: Self.all, epoch: 1), 5: Claim(), 9: Claim(owning: Self.all, epoch: 3)]
        )
        let brief = timeline(2, 5..<7, after: (1, 5), claims: [0: Claim(owning: Self.all, epoch: 2)])
        #expect(Catalog([first]).windows == [0..<20_000])
        #expect([6, 8, 15].map { legs(Catalog([first, brief]), at: $0) } == [[[2]], [[1]], [[1]]])
    }

    @Test func `uses a restarted primary only when it serves again`() {
        let waiting = timeline(2, 11..<13, after: (1, 3), claims: [0: Claim()])
        let serving = timeline(3, 14..<20, after: (2, 5), claims: [0: Claim(), 16: Claim(owning: Self.all)])
        #expect(
            [12, 15, 17].map { legs(Catalog([timeline(1, 0..<10), waiting, serving]), at: $0) } == [
                [[1]], [[1]], [[3]],
            ]
        )
    }

    @Test func `ends where the slowest shard ends`() {
        let catalog = Catalog([
            timeline(1, 0..<9, claims: [0: Claim(owning: Self.low)]),
            timeline(2, 1..<7, claims: [0: Claim(owning: Self.high)]),
        ])
        #expect(catalog.windows == [1000..<7000] && !catalog.endsWithHole)
    }

    @Test func `gives an offered slot to one shard, if it knows the outcome`() {
        var offering = Claim(owning: Self.high)
        offering.offered = Self.low
        let source = timeline(
            1,
            0..<10,
            claims: [0: Claim(owning: Self.all), 4: offering, 7: Claim(owning: Self.high)]
        )
        let catalog = Catalog([
            source, timeline(2, 2..<10, claims: [0: Claim(), 6: Claim(owning: Self.low, epoch: 2)]),
        ])
        #expect(catalog.windows == [0..<10_000])
        #expect([5, 6].map { catalog.cut(at: 1000 * $0)?.parts.map(\.slots) } == [[Self.all], [Self.low, Self.high]])
        #expect(Catalog([source]).windows == [0..<4000])
    }

    @Test func `trusts no claim after a missing note`() {
        var source = timeline(1, 0..<10, claims: [0: Claim(owning: Self.all), 4: Claim(owning: Self.high)])
        source.notes.removeLast()
        #expect(Catalog([source]).windows == [0..<4000])
    }

    @Test func `ignores one wrong wall clock of three`() {
        let shards: [(Range<Int>, Int64)] = [(0..<1, 500), (1..<2, 3_600_000), (2..<slotCount, 500)]
        let catalog = Catalog(
            shards.enumerated().map {
                timeline(TimelineID($0 + 1), 0..<10, skew: $1.1, claims: [0: Claim(owning: SlotSet($1.0))])
            }
        )
        #expect(WallClock(catalog).read(4500) == .one(4000) && WallClock(catalog).read(11_000) == .skipped([]))
    }

    @Test(
        arguments: [
            (3_600_000, 25_500, .one(25_500)), (3_600_000, 3_615_500, .one(15_500)),
            (3_600_000, 15_500, .skipped([15_500])),
            (-8000, 5500, .repeated([5500, 13_500])), (-8000, 25_500, .one(25_500)),
        ] as [(Int64, Int64, WallClock.Reading)]
    )
    func `names the candidates where a clock was wrong`(error: Int64, wall: Int64, expected: WallClock.Reading) {
        #expect(WallClock(Catalog([timeline(1, 0..<30, skew: error, during: 10..<20)])).read(wall) == expected)
    }

    @Test func `does not take a later owner for one whose log ends early`() {
        var offering = Claim(owning: Self.high)
        offering.offered = Self.low
        let claims: [Int64: Claim] = [
            0: Claim(owning: Self.all), 2: offering, 3: Claim(owning: Self.high), 9: Claim(owning: Self.all, epoch: 3),
        ]
        let removed = timeline(2, 1..<6, claims: [0: Claim(), 3: Claim(owning: Self.low, epoch: 2)])
        #expect(Catalog([timeline(1, 0..<12, claims: claims), removed]).windows == [0..<6000, 9000..<12_000])
    }

    @Test func `keeps the base before the horizon, and the newest one for good`() {
        let catalog = Catalog([timeline(1, 0..<30, bases: [0, 10, 20])])
        #expect([9000, 15_000, 99_000].map { catalog.oldestNeededTime(for: $0) } == [0, 10_000, 20_000])
    }
}
