// Tests when the replicas of a primary with a write quorum get its changes.

import Testing

@testable import ApusServer

/// A primary whose replicas have the ids 1, 2 and so on, and have all bytes before offset 100 at the time 0.
private struct Primary {
    var thrift = ThriftyQuorum()
    private let candidates: [ThriftyQuorum.Candidate]
    private let size: Int

    /// A replica whose separation is nil does not count.
    init(separations: [Int?], size: Int = 1) {
        let ids = separations.indices.map { Int64($0 + 1) }
        candidates = zip(ids, separations).compactMap { id, each in each.map { .init(id: id, separation: $0) } }
        self.size = size
        for id in ids { thrift.didFeed(id, with: 0..<100, at: 0) }
        choose(at: 0)
    }

    mutating func choose(at time: Int64) { thrift.choose(size, among: candidates, at: time) }

    /// Asks all replicas, which answer after their delays.
    mutating func exchange(_ bytes: Range<Int64>, at time: Int64, delays: [Int64]) {
        thrift.didAsk(upTo: bytes.upperBound, at: time)
        for (id, delay) in zip(Int64(1)..., delays) {
            thrift.didFeed(id, with: bytes, at: time)
            thrift.didConfirm(id, offset: bytes.upperBound, at: time + delay)
        }
        thrift.didReachQuorum(offset: bytes.upperBound, at: time + (delays.min() ?? 0))
        choose(at: time + (delays.max() ?? 0))
    }
}

@Suite struct `A thrifty quorum` {
    @Test func `asks one replica at once, and the other when the answer is late`() {
        var primary = Primary(separations: [0, 0])

        primary.thrift.didAsk(upTo: 200, at: 500)

        #expect(primary.thrift.dueTime(of: 1, lacking: 100..<200) == .min)
        #expect(primary.thrift.dueTime(of: 2, lacking: 100..<200) == 1500)
    }

    @Test(arguments: [1, 2] as [Int64])
    func `sends bytes for which no client waits with the next batch`(id: Int64) {
        var primary = Primary(separations: [0, 0])
        primary.thrift.didAsk(upTo: 200, at: 500)

        primary.thrift.didReachQuorum(offset: 200, at: 600)

        #expect(primary.thrift.dueTime(of: id, lacking: 100..<300) == 10_000)
    }

    @Test func `sends a large batch, a flush and the first bytes of a new replica at once`() {
        var primary = Primary(separations: [0, 0])

        #expect(primary.thrift.dueTime(of: 2, lacking: 100..<100 + 65_536) == .min)
        #expect(primary.thrift.dueTime(of: 3, lacking: 100..<101) == .min)
        primary.thrift.flush(upTo: 150)
        #expect(primary.thrift.dueTime(of: 2, lacking: 149..<300) == .min)
        #expect(primary.thrift.dueTime(of: 2, lacking: 150..<300) == 10_000)
    }

    @Test(
        arguments: [
            ([0, 1, 3], 1, [3]), ([0, 1, 3], 2, [2, 3]), ([nil, 0], 1, [2]), ([nil, 3], 2, [1, 2]),
            ([nil, nil], 1, [1, 2]),
        ] as [([Int?], Int, [Int64])]
    )
    func `chooses the most separate replicas among those that count`(separations: [Int?], size: Int, chosen: [Int64]) {
        #expect(Primary(separations: separations, size: size).thrift.chosen == chosen)
    }

    @Test(arguments: [([1, 1], [2]), ([3, 1], [1])] as [([Int?], [Int64])])
    func `prefers the faster replica only among equally separate ones`(separations: [Int?], chosen: [Int64]) {
        var primary = Primary(separations: separations)

        primary.exchange(100..<200, at: 1000, delays: [3000, 200])

        #expect(primary.thrift.chosen == chosen)
    }

    @Test func `does not wait for a replica that each batch of a nearer one overtakes`() {
        var primary = Primary(separations: [3, 0])

        primary.exchange(100..<200, at: 0, delays: [30_000, 200])
        primary.exchange(200..<300, at: 100_000, delays: [30_000, 200])

        #expect(primary.thrift.chosen == [2])
    }

    @Test func `gives a distant replica the time of its round trip`() {
        var primary = Primary(separations: [3, 0])
        primary.exchange(100..<200, at: 1000, delays: [2000, 200])

        primary.thrift.didAsk(upTo: 300, at: 4000)

        #expect(primary.thrift.dueTime(of: 2, lacking: 200..<300) == 8000)
    }

    @Test func `replaces a late replica until it has caught up and a quarter of a second has passed`() {
        var primary = Primary(separations: [3, 0])
        primary.thrift.didAsk(upTo: 200, at: 0)
        primary.thrift.didConfirm(2, offset: 200, at: 1200)
        primary.thrift.didReachQuorum(offset: 200, at: 1200)
        #expect(primary.thrift.needsChoice(at: 1200))

        var caughtUp = primary
        caughtUp.thrift.didConfirm(1, offset: 200, at: 5000)
        let choices = [1200, 251_199, 251_200].map { time in
            primary.choose(at: Int64(time))
            caughtUp.choose(at: Int64(time))
            return primary.thrift.chosen + caughtUp.thrift.chosen
        }

        #expect(choices == [[2, 2], [2, 2], [2, 1]])
    }

    @Test func `asks the next replica at once when the chosen one leaves`() {
        var primary = Primary(separations: [3, 0])
        primary.thrift.didAsk(upTo: 200, at: 0)

        primary.thrift.remove(1)

        #expect(primary.thrift.dueTime(of: 2, lacking: 100..<200) == .min)
    }

    @Test func `does not let one long stall delay the answer to the next`() {
        var primary = Primary(separations: [3, 0])
        primary.exchange(100..<200, at: 0, delays: [200, 200])
        primary.exchange(200..<300, at: 1000, delays: [60_000_000, 200])
        primary.thrift.didFeed(2, with: 300..<301, at: 61_000_000)

        primary.thrift.didAsk(upTo: 400, at: 61_000_000)

        #expect(primary.thrift.dueTime(of: 2, lacking: 301..<400) < 61_002_000)
    }
}
