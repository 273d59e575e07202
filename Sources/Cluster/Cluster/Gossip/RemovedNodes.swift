// Nodes that an administrator has removed with CLUSTER FORGET. Gossip must not add them again while other members still
// know them.
//
// For `cluster-blacklist-ttl`, heartbeats list the removed node in an extension. A member that cannot be reached for
// longer still knows the node when it comes back, and its gossip would add the node again everywhere. So CLUSTER FORGET
// <id> EVERYWHERE repeats a removal until each member that understands the extension has answered a PING that listed
// the node, or has been removed itself.

/// A node that all members must remove.
struct Removal: Sendable {
    let id: NodeID
    /// When the removal began, or when a member last showed that it still knows the node.
    fileprivate(set) var since: Instant
    /// Members that have not yet answered a PING that listed the node, in ascending order.
    fileprivate(set) var unconfirmed: [NodeIndex]
    /// Members whose version does not understand the extension. They were reported in the log.
    fileprivate(set) var incapable: [NodeIndex] = []
    /// The time since which `unconfirmed` has been empty.
    fileprivate(set) var confirmedSince: Instant?
}

struct RemovedNodes: Sendable {
    /// The maximum number of removed nodes in a heartbeat. Further nodes are listed when earlier entries have expired.
    private static let announcementLimit = 512

    /// The blacklist, in the order in which the entries were added or renewed.
    private var blocked: [(id: NodeID, until: Instant)] = []
    /// The removals that are repeated until all members have confirmed them.
    private(set) var removals: [Removal] = []

    /// The nodes that have joined again while they were on the blacklist. Other members may still list them.
    private var readmissions: [(id: NodeID, time: Instant)] = []

    // MARK: The blacklist

    var blockedCount: Int { blocked.count }

    func isBlocked(_ id: NodeID, at now: Instant) -> Bool { blocked.contains { $0.id == id && $0.until > now } }

    mutating func block(_ id: NodeID, until end: Instant) {
        blocked.removeAll { $0.id == id }
        blocked.append((id, end))
    }

    /// Ends the removal of a node that has joined again.
    mutating func readmit(_ id: NodeID) {
        blocked.removeAll { $0.id == id }
        removals.removeAll { $0.id == id }
    }

    /// Like `readmit`, and remembers the time. Returns whether the node was on the blacklist.
    mutating func readmit(_ id: NodeID, at now: Instant) -> Bool {
        guard isBlocked(id, at: now) else { return false }
        readmit(id)
        readmissions = readmissions.filter { $0.id != id }.suffix(Self.announcementLimit) + [(id, now)]
        return true
    }

    /// Whether a node has joined again since a removal that a heartbeat lists. Heartbeats round the time down to
    /// seconds, and those of the first second may have been on their way.
    func wasReadmitted(_ id: NodeID, since removal: Instant, at now: Instant) -> Bool {
        readmissions.contains { $0.id == id && (removal + .seconds(1) < $0.time || now - $0.time < .seconds(1)) }
    }

    /// The removed nodes that a heartbeat must list, each with the time for which gossip cannot add it.
    mutating func announcements(at now: Instant) -> [(id: NodeID, secondsLeft: UInt64)] {
        blocked.removeAll { $0.until <= now }
        let unconfirmed = Set(removals.map(\.id))
        // Removals that need confirmations come first, because `announcementLimit` may cut off the list.
        let ordered = blocked.filter { unconfirmed.contains($0.id) } + blocked.filter { !unconfirmed.contains($0.id) }
        return ordered.prefix(RemovedNodes.announcementLimit).compactMap { entry in
            // Rounded down: if each node rounded up, the nodes would prolong each other's entries forever. A node that
            // waits for confirmations does not round down to 0, which would omit the entry.
            let whole = (entry.until - now).wholeMilliseconds / 1000
            let secondsLeft = unconfirmed.contains(entry.id) ? max(1, whole) : whole
            return secondsLeft > 0 ? (entry.id, UInt64(secondsLeft)) : nil
        }
    }

    // MARK: Removals from all members

    /// The number of answers that are still missing for all removals.
    var unconfirmedCount: Int { removals.reduce(0) { $0 + $1.unconfirmed.count } }

    /// Begins to remove a node from all members.
    mutating func removeEverywhere(_ id: NodeID, members: [NodeIndex], at now: Instant) {
        removals.removeAll { $0.id == id }
        removals.append(Removal(id: id, since: now, unconfirmed: members.sorted()))
    }

    /// Expects a new confirmation from `member`, because its gossip mentions the node `id`, which all members should
    /// have removed.
    mutating func noteMention(of id: NodeID, by member: NodeIndex, at now: Instant) {
        for position in removals.indices where removals[position].id == id {
            guard !removals[position].incapable.contains(member) else { continue }
            if !removals[position].unconfirmed.contains(member) {
                removals[position].unconfirmed = (removals[position].unconfirmed + [member]).sorted()
            }
            removals[position].since = now
            removals[position].confirmedSince = nil
        }
    }

    /// Records that `member` has answered a PING, and so has read the removed nodes in it.
    mutating func confirm(by member: NodeIndex, pingSent ping: Instant) {
        for position in removals.indices where ping > removals[position].since {
            removals[position].unconfirmed.removeAll { $0 == member }
        }
    }

    /// Stops expecting an answer from `member`, because its version does not understand the extension.
    mutating func noteIncapable(_ member: NodeIndex, of id: NodeID) {
        for position in removals.indices where removals[position].id == id {
            removals[position].unconfirmed.removeAll { $0 == member }
            removals[position].incapable.append(member)
        }
    }

    /// Stops expecting an answer from `member`, because it was removed itself.
    mutating func removeMember(_ member: NodeIndex) {
        for position in removals.indices {
            removals[position].unconfirmed.removeAll { $0 == member }
            removals[position].incapable.removeAll { $0 == member }
        }
    }

    /// Ends the removals that all members confirmed more than `delay` ago.
    ///
    /// - Returns: the nodes whose removal all members have confirmed since the last call.
    mutating func endConfirmed(after delay: Duration, at now: Instant) -> [NodeID] {
        var confirmed: [NodeID] = []
        for position in removals.indices
        where removals[position].confirmedSince == nil && removals[position].unconfirmed.isEmpty {
            removals[position].confirmedSince = now
            confirmed.append(removals[position].id)
        }
        removals.removeAll { $0.confirmedSince.map { now - $0 > delay } ?? false }
        return confirmed
    }
}
