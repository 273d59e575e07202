// Follows slots from shard to shard, so that the missing log of one of their owners does not pass for empty slots.

internal import ApusCluster

extension Ownership {
    /// Whether a note has slots from a shard that has not uploaded its own claim to them.
    package func awaitsSource(of note: Note) -> Bool {
        note.events.contains { move in
            move.cause.source != nil
                && !note.events.contains { $0.slots.overlaps(move.slots) && knowsSource(of: $0, at: note.time) }
        }
    }

    private func knowsSource(of move: SlotEvent, at time: Int64) -> Bool {
        guard let source = move.cause.source, let lastNotes = lastNotes[source]?.values else { return false }
        // A shard that claims slots holds the readers back by its own log.
        guard !lastNotes.contains(where: { !$0.claim.isEmpty || $0.time >= time }) else { return true }
        // A drained shard may have got the slots again, and has then given them away by another move.
        let ends = lastNotes.max { $0.time < $1.time }?.events.filter { $0.slots.overlaps(move.slots) } ?? []
        let isOtherMove =
            move.cause.move != 0 && ends.contains { $0.cause.move != 0 && $0.cause.move != move.cause.move }
        return !isOtherMove && formerSlots[source]?.overlaps(move.slots) == true
    }

    /// Whether the owner of each slot at the end of `times`, and its next owner, are shards of `holders`.
    ///
    /// - Parameter source: it has the slots at the start of `times`.
    func staysAmong(
        _ holders: [TimelineID],
        _ slots: SlotSet,
        from source: TimelineID,
        during times: ClosedRange<Int64>
    ) -> Bool {
        func shard(of timeline: TimelineID) -> ShardID? {
            notes[timeline].flatMap { $0.prefix(max(1, $0.countOfFirst { $0.time <= times.upperBound })).last?.shard }
        }
        let present = Set(holders.compactMap(shard))
        var (traced, strayed, owners) = (slots, SlotSet(), Set([shard(of: source)].compactMap { $0 }))
        for gain in gains.dropFirst(gains.countOfFirst { $0.time < times.lowerBound })
        where gain.slots.overlaps(traced) && isValid(gain) {
            // A drained primary can get the id of a new shard before its next slots.
            let isPresent = holders.contains(gain.timeline) || gain.note.shard.map(present.contains) == true
            if isPresent, let shard = gain.note.shard { owners.insert(shard) }
            if gain.time <= times.upperBound {
                if isPresent {
                    strayed.subtract(gain.slots)
                } else {
                    strayed.formUnion(gain.slots.intersection(traced))
                }
                continue
            }
            let moves = gain.note.provenance
            let unknown = moves?.slots { $0.source != nil }.subtracting(
                moves?.slots { $0.source.map(owners.contains) == true } ?? SlotSet()
            )
            guard isPresent, unknown?.overlaps(traced) != true else { return false }
            traced.subtract(gain.slots)
        }
        return strayed.isEmpty
    }

    /// Whether no takeover has fenced the timeline at the time of the gain.
    private func isValid(_ gain: Gain) -> Bool {
        gain.time == gain.note.time && gain.time < takeovers.end(of: gain.timeline, gain.note.origin) ?? .max
    }
}
