// Published messages, and the filters by which only the nodes with subscribers get them.

extension ClusterState {
    public mutating func publish(_ publication: Publication, sharded: Bool, at now: Instant) {
        core.now = now
        interest.willPublish(&core)
        PubSub.publish(publication, sharded: sharded, interest, &core)
    }

    /// The messages that this node sends on a link.
    package func channelFilter(on link: LinkID) -> ChannelFilter {
        guard core.links.contains(link), let member = core.links[link].node else { return .all }
        return interest.filter(of: member, core)
    }

    /// The messages that this node wants.
    package var channelFilter: ChannelFilter { interest.ownFilter }

    /// Whether a member may leave out the messages that `channelFilter` does not match.
    package func isChannelFilterUsed(at now: Instant) -> Bool { interest.hasPromises(at: now) }

    /// Returns the version of the filter.
    @discardableResult
    package mutating func setChannelFilter(_ filter: ChannelFilter, at now: Instant) -> UInt64 {
        core.now = now
        interest.setOwnFilter(filter, &core)
        return interest.ownVersion
    }

    /// Whether all members send what a version of the filter matches, which was set at `time` or earlier.
    package func isChannelFilterKnown(_ version: UInt64, since time: Instant, at now: Instant) -> Bool {
        interest.isKnown(version, since: time, at: now, core)
    }
}
