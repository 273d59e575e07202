// The keys for which a node answers at one moment.

package import ApusCluster
package import ApusCommands
internal import ApusEngine
package import ApusProtocol

package struct Coverage: Sendable {
    /// Nil outside a cluster.
    package private(set) var slots: SlotSet?
    /// Those among `slots` whose keys are moving one by one.
    package private(set) var openSlots = SlotSet()
    /// Keys that another shard has counted already.
    package private(set) var excludedKeys: [[UInt8]] = []

    /// - Parameters:
    ///   - scatterRequest: nil if this node is to have all keys.
    ///   - call: has locked all partitions.
    package init(_ scatterRequest: ScatterRequest?, _ call: Call) throws {
        guard let map = call.executor.slotMap else { return }
        let (ownership, isDown) = (map.ownership, map.health == .fail || call.executor.hasLeaseEnded)
        if let scatterRequest, scatterRequest.isSupplement {
            slots = isDown ? SlotSet() : map.receivedSlots(among: scatterRequest.openSlots)
            excludedKeys = scatterRequest.openKeys
            return
        }
        guard !isDown || map.allowsReadsWhenDown else { throw TextError.clusterDown }
        // The roles may have changed while the command has waited.
        guard scatterRequest == nil ? ownership.hasAllKeys : map.isPrimary && !map.hasWaitingSlots else {
            throw TextError.slotsChanged
        }
        slots = ownership.own
        openSlots = ownership.open
    }

    /// Replies to a `ScatterRequest`.
    ///
    /// - Parameter openKeys: the keys in `openSlots` that the content covers.
    package func answer(with content: [UInt8], openKeys: [[UInt8]], to reply: ReplyBuffer) {
        ScatterReply(content: content, slots: slots ?? SlotSet(), openSlots: openSlots, openKeys: openKeys).write(
            to: reply
        )
    }
}
