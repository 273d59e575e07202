// Chooses for each slot the timeline that has its keys at a logical time.

package import ApusCluster
internal import ApusProtocol

/// One moment of a whole cluster: the log of each shard up to its first mark after `time`.
package struct Cut: Sendable {
    package struct Part: Sendable {
        package var route: ReplayRoute
        /// Each slot is in one part.
        package let slots: SlotSet
        /// Slots of other parts, of which this one has got some keys already.
        package let importing: SlotSet
        package let note: Note
    }

    package let time: Int64
    package var parts: [Part]
}

extension Catalog {
    struct Holder {
        let coverage: Coverage
        let note: Note
        var slots = SlotSet()
        var importing = SlotSet()
    }

    /// Returns nil for a time outside the windows.
    package func cut(at wanted: Int64) -> Cut? {
        guard windows.contains(where: { $0.contains(wanted) }),
            let last = cutTimes.last(where: { $0.lowerBound <= wanted })
        else { return nil }
        let time = min(wanted, last.upperBound - 1)
        var parts: [Cut.Part] = []
        for holder in holders(at: time) ?? [] where !holder.slots.isEmpty || !holder.importing.isEmpty {
            guard let route = route(to: holder.coverage, at: time) else { return nil }
            parts.append(Cut.Part(route: route, slots: holder.slots, importing: holder.importing, note: holder.note))
        }
        return Cut(time: time, parts: parts.sorted { $0.slots.min() ?? 0 < $1.slots.min() ?? 0 })
    }

    /// Returns nil unless the archive has each slot at this time.
    func holders(at time: Int64) -> [Holder]? {
        var holders = coverages.filter { $0.times.contains(time) }.compactMap { coverage in
            timelines[coverage.timeline]?.note(at: time).map { Holder(coverage: coverage, note: $0) }
        }.sorted { outranks($0.note, $1.note) }
        var open = self.slots
        func assign(_ slots: (Holder) -> SlotSet) {
            for index in holders.indices where !open.isEmpty {
                holders[index].slots.formUnion(slots(holders[index]).intersection(open))
                open.subtract(holders[index].slots)
            }
        }
        /// The slots that the holders will claim. Until then, they have not changed them.
        func laterClaims(_ slots: KeyPath<Claim, SlotSet>, of holders: [Holder], wanted: SlotSet) -> SlotSet {
            var missing = wanted
            for notes in holders.compactMap({ timelines[$0.coverage.timeline]?.notes }) {
                for note in notes.dropFirst(notes.countOfFirst { $0.time <= time }) where !missing.isEmpty {
                    missing.subtract(note.claim[keyPath: slots])
                }
            }
            return wanted.subtracting(missing)
        }
        assign(\.note.claim.owned)
        let (all, unowned) = (holders, open)
        guard !all.contains(where: { hasLostTrack(of: unowned, from: $0, among: all, at: time) }) else { return nil }
        // The target of a move may lack its upload. It must be among the holders, or the move must have failed.
        assign { laterClaims(\.owned, of: all, wanted: $0.note.claim.offered) }
        for other in all where !open.isEmpty { assign { laterOwned(by: other).intersection($0.note.claim.offered) } }
        let importing = all.reduce(into: SlotSet()) { $0.formUnion($1.note.claim.importing) }
        assign { $0.note.claim.migrating.intersection(importing) }
        assign { laterClaims(\.importing, of: all, wanted: $0.note.claim.migrating) }
        for index in holders.indices {
            holders[index].importing = holders[index].note.claim.importing.intersection(unowned).subtracting(open)
                .subtracting(holders[index].slots)
        }
        // The source has given a slot away, and the target or its successor has yet to learn that it has won.
        let given =
            open.isEmpty
            ? open
            : all.reduce(into: SlotSet()) {
                $0.formUnion(givenSlots(of: $1, before: time - Self.toleranceMilliseconds))
            }
        assign { holder in nextOwned(by: holder).intersection(given) }
        assign(regainedSlots)
        return open.isEmpty && !isOutranked(holders, at: time) ? holders : nil
    }

    /// Whether a holder has given some of the slots to a shard whose log is missing. A later owner has none of their keys yet.
    private func hasLostTrack(of slots: SlotSet, from source: Holder, among holders: [Holder], at time: Int64) -> Bool {
        guard !slots.isEmpty, let timeline = timelines[source.coverage.timeline] else { return false }
        let offer = timeline.notes.last { $0.time <= time && !$0.claim.offered.isEmpty } ?? source.note
        return [(offer.claim.offered, offer.time), (source.note.claim.migrating, time)].contains { moving, start in
            moving.overlaps(slots)
                && !ownership.staysAmong(
                    holders.map(\.coverage.timeline),
                    moving.intersection(slots),
                    from: timeline.id,
                    during: start...time
                )
        }
    }

    /// The slots of a primary that has stepped down, and is elected again before it has got a change from its successor.
    private func regainedSlots(of holder: Holder) -> SlotSet {
        guard holder.note.claim.isEmpty, let notes = timelines[holder.coverage.timeline]?.notes,
            let before = notes.lastIndex(where: { $0.serial < holder.note.serial && !$0.claim.isEmpty }),
            let after = notes.firstIndex(where: { $0.serial > holder.note.serial && !$0.claim.isEmpty }),
            notes[after].serial - notes[before].serial == after - before
        else { return SlotSet() }
        return notes[before].claim.owned.intersection(notes[after].claim.owned)
    }

    /// The slots that the successor of a holder owns at first, or soon after.
    private func laterOwned(by holder: Holder) -> SlotSet {
        timelines.values.filter { $0.origin?.predecessor == holder.coverage.timeline }.flatMap { $0.notes.prefix(4) }
            .reduce(into: SlotSet()) { $0.formUnion($1.claim.owned) }
    }

    private func nextOwned(by holder: Holder) -> SlotSet {
        timelines[holder.coverage.timeline]?.notes.first {
            $0.serial > holder.note.serial && $0.claim.owned != holder.note.claim.owned
        }?.claim.owned ?? laterOwned(by: holder)
    }

    /// The slots of a holder's last offer, if that was over at `time`.
    private func givenSlots(of holder: Holder, before time: Int64) -> SlotSet {
        guard let timeline = timelines[holder.coverage.timeline], timeline.note(at: time)?.claim.offered.isEmpty == true
        else { return SlotSet() }
        return timeline.notes.last { $0.time <= time && !$0.claim.offered.isEmpty }?.claim.offered ?? SlotSet()
    }

    /// Whether a primary has run at this time that had a better claim to a slot, and whose log has a hole.
    private func isOutranked(_ holders: [Holder], at time: Int64) -> Bool {
        timelines.values.contains { timeline in
            guard time < timeline.lastTime, let note = timeline.note(at: time),
                !holders.contains(where: { $0.coverage.timeline == timeline.id })
            else { return false }
            return holders.contains { outranks(note, $0.note) && note.claim.owned.overlaps($0.slots) }
                && (note.claim.epoch > 0 || time < successor(of: timeline)?.time ?? .max)
        }
    }

    /// Without epochs, the line of primaries that was there first wins. So a second writer cannot change the past.
    private func outranks(_ note: Note, _ other: Note) -> Bool {
        guard note.claim.epoch == 0, other.claim.epoch == 0 else {
            return (note.claim.epoch, note.origin.time) > (other.claim.epoch, other.origin.time)
        }
        func starts(_ note: Note) -> [Int64] {
            sequence(first: note.origin) { timelines[$0.predecessor]?.origin }.prefix(timelines.count).map(\.time)
                .reversed()
        }
        return starts(note).lexicographicallyPrecedes(starts(other))
    }
}
