// Deletes and trims entries of a stream to which consumer groups may still refer. A group refers to an entry that is
// pending or not delivered yet.

/// How to treat the groups' references to a deleted entry.
public enum ReferenceRule: Sendable {
    /// The entry stays pending.
    case keep
    /// The entry is removed from the pending entries of all groups.
    case remove
    /// The entry is deleted only if every group has received and acknowledged it.
    case ifAcknowledged
}

extension StreamValue {
    /// Whether the entry was delivered to every group and is pending in none.
    public func isSettled(_ id: StreamID) -> Bool {
        var isSettled = true
        forEachGroup { if $0.lastID < id || $0.pendingEntry(id) != nil { isSettled = false } }
        return isSettled
    }

    /// Removes the entry from the pending entries of all groups.
    public func removeReferences(to id: StreamID) { forEachGroup { acknowledge(id, in: $0) } }

    /// The result of deleting an entry.
    public enum Deletion: Sendable {
        case deleted, notThere
        /// A group has not received or not acknowledged the entry.
        case isReferenced
    }

    public func delete(_ id: StreamID, _ rule: ReferenceRule) -> Deletion {
        if rule == .remove { removeReferences(to: id) }
        if rule == .ifAcknowledged, !isSettled(id) { return .isReferenced }
        return delete(id) ? .deleted : .notThere
    }

    /// Removes the oldest entries as far as `rule` allows. `isApproximate` has no effect with `.ifAcknowledged`, which must
    /// examine each entry anyway.
    ///
    /// - Returns: the number of removed entries.
    public func trim(to goal: TrimGoal, isApproximate: Bool, limit: Int, _ rule: ReferenceRule) -> Int {
        switch rule {
        case .keep: return trim(to: goal, isApproximate: isApproximate, limit: limit)
        case .remove:
            let candidates = surplus(over: goal, limit: limit) { _ in true }
            let removed = trim(to: goal, isApproximate: isApproximate, limit: limit)
            for id in candidates.prefix(removed) { removeReferences(to: id) }
            return removed
        case .ifAcknowledged:
            let settled = surplus(over: goal, limit: limit, isSettled)
            // As in Redis, a trim does not count as a deletion, even if it leaves gaps. All groups are past them.
            let maxDeletedID = state.maxDeletedID
            for id in settled { _ = delete(id) }
            if !settled.isEmpty { log.state.maxDeletedID = maxDeletedID }
            return settled.count
        }
    }

    /// The oldest entries for which `allowed` is true, at most as many as exceed `goal`.
    private func surplus(over goal: TrimGoal, limit: Int, _ allowed: (StreamID) -> Bool) -> [StreamID] {
        var most = limit > 0 ? limit : Int.max
        if case .greatestCount(let kept) = goal { most = min(most, count - kept) }
        var found: [StreamID] = []
        guard most > 0 else { return found }
        forEach { entry in
            if case .leastID(let least) = goal, entry.id >= least { return false }
            if allowed(entry.id) { found.append(entry.id) }
            return found.count < most
        }
        return found
    }
}
