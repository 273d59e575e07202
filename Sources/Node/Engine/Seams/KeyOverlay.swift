// Lets commands run on keys that stand in this node's tables for a moment, but belong to other shards.

package import ApusCluster
package import ApusCommands
package import ApusProtocol

/// Thread: the worker's, between `ShardAccess.beginOverlay` and `endOverlay`.
package protocol KeyOverlay: AnyObject {
    /// Whether a script may use the key.
    func offers(_ name: KeyName, under map: SlotMap) -> Bool
    /// Whether the owner of the key publishes its events.
    func hidesEvents(of key: Bytes, in database: Int) -> Bool
    /// Takes the last command's changes of foreign keys out of `effects`, before they are recorded.
    func divert(_ effects: Effects)
}
