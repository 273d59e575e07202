// The rules by which the sides of a group agree on one leader.

import ApusArchive
import ApusCluster
import ApusEngine
import ApusProtocol
import Testing

@testable import ApusFeed
@testable import ApusStandby

private func term(_ number: Int, _ cause: Term.Cause, by leader: String, group: UInt64 = 1, sides: [String] = [])
    -> Term
{
    let id = UInt64(100 * number) + leader.utf8.reduce(0) { $0 ^ UInt64($1) }
    return Term(group: group, number: number, id: id, cause: cause, leader: leader, sides: sides, time: 500)
}

private func leadership(own: Term? = nil, _ others: Term...) -> Leadership {
    let entries = others.map { Leadership.Entry(term: $0, isOwn: false) }
    return Leadership(archiveID: 9, entries + [own].compactMap { $0.map { Leadership.Entry(term: $0, isOwn: true) } })
}

private func progress(_ term: Term?, leadTime: Int64 = 0) -> StandbyProgress {
    var progress = StandbyProgress()
    (progress.term, progress.leadTime) = (term, leadTime)
    return progress
}

@Suite struct `The terms of an archive` {
    private let east = "s3://east"
    private let west = "s3://west"
    private let north = "s3://north"

    @Test func `stop a side without a record unless it leads`() {
        let note = term(2, .following, by: west)

        #expect(leadership().deposal(of: .absent, progress(nil)) == nil)
        #expect(leadership(own: term(1, .switchover, by: east), note).deposal(of: .absent, progress(nil)) == note)
        #expect(leadership(own: term(3, .switchover, by: east), note).deposal(of: .absent, progress(nil)) == nil)
    }

    @Test func `stop a leader only by a later term`() {
        let own = term(3, .promotion, by: east)

        let verdicts = [(2, Term.Cause.promotion), (3, .following), (3, .promotion), (4, .following)].map {
            leadership(term($0, $1, by: west)).deposal(of: .leading, progress(own)) != nil
        }

        #expect(verdicts == [false, false, true, true])
    }

    @Test func `stop both sides that claim one number`() {
        let (own, other) = (term(3, .promotion, by: east), term(3, .promotion, by: west))

        let both = leadership(own: own, other)

        #expect(both.ownClaim == nil && both.deposal(of: .leading, progress(own)) == other)
        #expect(both.explain(other, at: east).hasPrefix("This side and the side of s3://west were promoted at once"))
    }

    @Test func `let a former source follow through later switches, but not through a promotion`() {
        let yielded = progress(term(1, .following, by: west))

        #expect(leadership(term(4, .switchover, by: north)).deposal(of: .yielded, yielded) == nil)
        #expect(leadership(term(4, .promotion, by: north)).deposal(of: .yielded, yielded) != nil)
    }

    @Test func `stop a leader of version 1_3 only if they began after its lead`() {
        let later = leadership(term(1, .promotion, by: west))

        #expect(later.deposal(of: .leading, progress(nil, leadTime: 400)) != nil)
        #expect(later.deposal(of: .leading, progress(nil, leadTime: 600)) == nil)
    }

    @Test func `give a promotion a greater number, and all sides of its group`() {
        let others = [
            east: leadership(term(4, .following, by: west, sides: ["s3://gone", "s3://left", north])),
            west: leadership(own: term(7, .switchover, by: west, sides: [east])),
            "s3://left": leadership(own: term(20, .detachment, by: "s3://left", group: 2)),
        ]

        let next = leadership().nextTerm(
            .promotion,
            leader: north,
            after: progress(nil),
            source: east,
            others,
            id: 5,
            at: 1
        )

        #expect(next.number == 8 && next.group == 1 && next.sides == [east, west, "s3://gone"])
        #expect(others.filter { $1.lacks(next) }.keys.sorted() == [east, west])
    }

    @Test func `give a detachment a group of its own`() {
        let note = term(4, .following, by: east, sides: [west])

        let next = leadership(note).nextTerm(
            .detachment,
            leader: north,
            after: progress(note),
            source: east,
            [:],
            id: 5,
            at: 1
        )

        #expect(next.group == 5 && next.sides.isEmpty && next.outranks(note))
        #expect(leadership(own: next).claims(against: term(1, .switchover, by: east)).isEmpty)
    }

    @Test func `give a side the group of its source after a drill`() {
        var drilled = progress(term(2, .detachment, by: north, group: 77))
        drilled.url = east

        let note = leadership().nextTerm(
            .following,
            leader: east,
            after: drilled,
            source: east,
            [east: leadership()],
            id: 5,
            at: 1
        )

        #expect(note.group == 9 && note.number == 3)
    }

    @Test func `show a later claim below a note`() {
        let later = term(3, .promotion, by: north)

        #expect(
            leadership(term(4, .following, by: north), later).claims(against: term(2, .promotion, by: west)) == [later]
        )
    }

    @Test func `keep a standby from taking an offer that a promotion has overtaken`() throws {
        var state = try StandbyState([(StandbyRecord(.following), 0)])
        (state.progress.offer, state.progress.offerTerm) = (9, 2)

        #expect(state.hasOffer(own: leadership(term(1, .promotion, by: east)), source: leadership()))
        #expect(!state.hasOffer(own: leadership(), source: leadership(own: term(3, .promotion, by: east))))
    }

    @Test func `let new nodes lead only when the archive has admitted them`() throws {
        let (state, claim) = (try StandbyState([(StandbyRecord(), 0)]), term(1, .promotion, by: west))

        #expect(state.duty(refusesWrites: true, ownClaim: claim, isAdmitted: true) == .resume(claim))
        #expect(state.duty(refusesWrites: true, ownClaim: claim) == .stop(reason: StandbyState.lostLeader))
        #expect(state.duty(refusesWrites: true, ownClaim: term(1, .detachment, by: west)) == .copy)
    }

    @Test func `open in format 1, and damaged ones never trap`() throws {
        let stored: [UInt8] = [1, 2, 3, 2, 1, 97, 1, 1, 98, 4, 1, 99, 5, 0]
        let expected = Term(
            group: 1,
            number: 2,
            id: 3,
            cause: .promotion,
            leader: "a",
            sides: ["b"],
            time: 4,
            cursor: "c",
            shownTime: 5
        )
        var record = StandbyRecord(.following)
        var known = progress(expected)
        (known.upstream, known.offerTerm) = (.init(wallTime: 7, failure: "x"), 8)
        record.progress = known.encoded

        #expect(try WireReader.reading(stored + [77]) { try Term(from: &$0) } == expected && expected.encoded == stored)
        #expect(try StandbyProgress(of: record) == known)
        var (random, refusalCount) = (SeededGenerator(seed: 99), 0)
        for round in 0..<3000 {
            record.progress = known.encoded
            let place = Int.random(in: record.progress.indices, using: &random)
            record.progress[place...place] =
                Array(repeating: UInt8.random(in: 0...255, using: &random), count: round % 11)[...]
            guard let damaged = try? StandbyProgress(of: record) else {
                refusalCount += 1
                continue
            }
            let next = leadership().nextTerm(.promotion, leader: east, after: damaged, source: west, [:], id: 1, at: 1)
            _ = damaged.term.map { leadership($0).explain($0, at: next.name) }
        }
        #expect(refusalCount > 100)
    }
}

@Suite struct `The intake of a standby` {
    private let delayed = ApplyLimit(wallTime: 10_000, delayMilliseconds: 5000)

    /// Judges a step after one at the logical time 1000 and the wall time 9000.
    private func judge(
        _ intake: inout Intake,
        time: Int64,
        wallTime: Int64,
        rollsBack: Bool = false,
        isFirst: Bool = true
    )
        throws -> Intake.Verdict
    {
        var state = try StandbyState([(StandbyRecord(.following), 0)])
        (state.progress.cursor, state.progress.wallTime) = (FeedCursor(archiveID: 9, time: 1000), 9000)
        let step = FeedStep(
            rollbacks: rollsBack ? [FeedStep.Rollback(slots: SlotSet(0..<9), time: time)] : [],
            entries: [],
            wallTime: wallTime,
            cursor: FeedCursor(archiveID: 9, time: time),
            definitions: nil
        )
        return intake.judge(step, after: state, isFirst: isFirst, isOfCluster: true, delayed, at: 0)
    }

    @Test func `waits for the time of a step`() throws {
        var intake = Intake(at: 0)

        #expect(try judge(&intake, time: 1500, wallTime: 9500) == .add(wallTime: 9500))
        #expect(try judge(&intake, time: 3000, wallTime: 11_000) == .wait(shownTime: 10_000))
    }

    @Test func `measures the delay by the logical clock after a step of the wall clock`() throws {
        var intake = Intake(at: 0)

        #expect(try judge(&intake, time: 1500, wallTime: 99_000) == .findEnd)
        intake.noteEnd(6000, at: 0)
        #expect(try judge(&intake, time: 1500, wallTime: 99_000) == .wait(shownTime: nil))
        intake.noteEnd(6500, at: 0)
        #expect(try judge(&intake, time: 1500, wallTime: 99_000) == .add(wallTime: 10_000))
    }

    @Test func `commits the steps before a rollback first`() throws {
        var intake = Intake(at: 0)

        #expect(try judge(&intake, time: 1500, wallTime: 9500, rollsBack: true, isFirst: false) == .endBatch)
        #expect(try judge(&intake, time: 1500, wallTime: 9500, rollsBack: true) == .rollBack(time: 1500))
    }

    @Test func `copies again after slots without keys, also if a batch has replaced the mark`() throws {
        var (arrivals, journal, record) = (SlotArrivals(), SlotJournal(), StandbyRecord(.following))
        journal.add(SlotEvent(SlotSet(0..<9), .assigned))
        var answers = [arrivals.lacksKeys(after: journal, record)]
        journal.add(SlotEvent(SlotSet(9..<20), .took(1, from: nil)))
        answers.append(arrivals.lacksKeys(after: journal, record))
        journal.add(SlotEvent(SlotSet(20..<30), .assigned))
        answers += [arrivals.lacksKeys(after: journal, record), arrivals.lacksKeys(after: journal, record)]
        record.fault = SlotArrivals.fault

        #expect(answers == [false, false, true, true])
        #expect(try StandbyState([(record, 1)]).duty(refusesWrites: true) == .copy)
    }
}
