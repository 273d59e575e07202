import ApusArchive
import ApusCluster
import Testing

@testable import ApusFeed

@Suite struct `A change outside the log after an adoption` {
    let slots = SlotSet(0..<100)

    func note(at time: Int64, _ beginning: Beginning) -> Note {
        let origin = TimelineOrigin(offset: time, time: time)
        var note = Note(serial: 1, time: time, origin: origin, claim: Claim(owning: slots, epoch: 1))
        note.provenance = Provenance(shard: nil, beginning: beginning, events: [SlotEvent(slots, .kept)])
        return note
    }

    @Test(arguments: [true, false]) func `is a loss only for a timeline of the former owner`(isOwn: Bool) {
        let changed = Beginning.changedOutsideLog(after: DataPosition(shard: nil, timeline: 1, offset: 300))
        let names = (isOwn ? [0, 1] : [0]).map { ObjectName(.takeover, of: $0, at: 200) }

        let ownership = Ownership([1: [note(at: 100, .empty)], 2: [note(at: 300, changed)]], Takeovers(names))

        #expect(ownership.firstLoss(after: 250, through: 400)?.cause == (isOwn ? nil : .began(.adopted)))
    }
}
