// Whether this node has keys, and when to tell the other nodes. They need it to judge a MEET between two clusters.

struct KeyReport: Sendable {
    /// How long an announcement of keys stands at least. A node with one short-lived key would announce often.
    private static let shortestAnnouncement = Duration.seconds(2)

    var holdsKeys = false
    /// Whether the folder of this node has data files that a start has set aside.
    var hasDataAside = false
    /// When the keys were announced; nil if the last announcement said that there are none.
    private var announcedAt: Instant?

    /// Whether to announce `holdsKeys` now.
    mutating func takeAnnouncement(at now: Instant) -> Bool {
        guard announcedAt.map({ !holdsKeys && now - $0 >= Self.shortestAnnouncement }) ?? holdsKeys else {
            return false
        }
        announcedAt = holdsKeys ? now : nil
        return true
    }
}
