// Decides which slots a recovery closes, and which states of the source fill them. It asks no node.

internal import ApusCluster
internal import ApusConfiguration
internal import ApusCoordination

struct RestorePlan: Sendable {
    private(set) var slots: SlotSet
    /// The closed slots whose present keys stay.
    private(set) var partialSlots: SlotSet
    /// None if the slots go on empty.
    private(set) var states: [SourceState] = []
    /// The losses that the run ends.
    private(set) var losses: [DataLoss] = []
    /// The losses that the source cannot undo. They stay for a later run, so that they keep no other shard down.
    private(set) var deferredLosses: [(loss: DataLoss, reason: String)] = []

    /// - Parameters:
    ///   - gone: the slots of which no node has a copy.
    ///   - begun: the journal of an interrupted run.
    ///   - keepsTime: whether the slots of that run return to the time that it has announced.
    init(
        gone: SlotSet,
        _ damage: Damage,
        after begun: RecoveryJournal?,
        keepsTime: Bool,
        from source: (any RecoverySource)?
    ) throws {
        let newer = damage.shards.filter { !$0.slots.overlaps(gone) }.compactMap {
            source?.newerState(of: $0, damage.ranks)
        }
        let outdated = newer.reduce(into: SlotSet()) { $0.formUnion($1.slots) }
        slots = gone
        slots.formUnion(outdated)
        // The keys that an interrupted run has kept are gone if their shard is.
        let kept = damage.shards.filter(\.isLost).reduce(begun?.partialSlots ?? SlotSet()) { $0.subtracting($1.slots) }
        partialSlots = damage.halfMovedSlots(among: slots)
        partialSlots.formUnion(kept.intersection(gone))
        slots.formUnion(partialSlots)
        guard let source, case let rest = slots.subtracting(outdated) else { return }
        let announced = begun.map { $0.slots.subtracting($0.partialSlots.subtracting(kept)) } ?? SlotSet()
        let limit = keepsTime && rest.subtracting(announced).isEmpty ? begun?.time ?? 0 : 0
        states = try newer + (rest.isEmpty ? [] : source.states(of: rest, until: limit))
    }

    /// The last logical time of the states; 0 without an archive.
    var time: Int64 { states.map(\.logicalTime).max() ?? 0 }
    var lossSlots: SlotSet { losses.reduce(into: SlotSet()) { $0.formUnion($1.slots) } }

    /// - Parameter source: nil gives the lost keys up.
    mutating func add(_ loss: DataLoss, from source: (any RecoverySource)?) {
        do {
            for var state in try source?.states(of: loss.slots, until: loss.logicalTime) ?? [] {
                state.lossTime = loss.logicalTime
                states.append(state)
                partialSlots.formUnion(state.slots.subtracting(slots))
                slots.formUnion(state.slots)
            }
            losses.append(loss)
        } catch {
            deferredLosses.append((loss, "\(error)"))
        }
        assert(partialSlots.subtracting(slots).isEmpty, "only closed slots are partial")
        assert(states.allSatisfy { $0.slots.subtracting(slots).isEmpty }, "keys go only into closed slots")
    }
}

extension RecoverySource {
    /// Returns the state of a shard if that has changes which its best copy lacks. A source that fails has none.
    fileprivate func newerState(of shard: Damage.Shard, _ ranks: ShardCopy.Ranks) -> SourceState? {
        guard !shard.hasPrimary, let copy = shard.copies.first.map(ShardCopy.init(of:)),
            let states = try? states(of: shard.slots, until: 0), states.count == 1,
            let position = states[0].position, position.isAhead(of: copy, ranks),
            (try? hasChanges(in: states[0], after: copy)) == true
        else { return nil }
        return states[0]
    }
}
