// The primary of this node, as its connection shows it.

/// Thread: the first worker's.
package final class FollowedPrimary {
    let link: PrimaryLink
    var scanner = StreamScanner()
    /// Changes that have run, and are not in the change log yet.
    var unloggedChanges: [UInt8] = []
    var syncProgress = SyncProgress()

    init(_ link: PrimaryLink) { self.link = link }
}
