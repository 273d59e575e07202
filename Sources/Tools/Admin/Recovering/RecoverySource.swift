// The place from which lost slots get their data back: an archive or a backup.

package import ApusCluster
package import ApusCoordination
package import ApusTransactions

package protocol RecoverySource: Sendable {
    /// Such as `the archive s3://backups/shop`.
    var title: String { get }

    /// Returns the newest state of some slots, or the one that the operator has chosen. Shards that were lost together
    /// share a state, and those that were lost later have later ones.
    ///
    /// - Parameter time: no state has a later `logicalTime`; 0 for no limit.
    func states(of slots: SlotSet, until time: Int64) throws -> [SourceState]
    /// Looks up the transactions across shards in which the slots of a state had a part.
    ///
    /// - Parameter open: the intents and decisions of the nodes that are left.
    func transactions(of state: SourceState, open: [Record]) throws -> LostTransactions
    /// Calls `body` with a folder that has the state as a backup.
    func withBackup(of state: SourceState, _ transactions: LostTransactions, _ body: (_ folder: String) throws -> Void)
        throws
    /// Returns the losses after the time that the operator has chosen, as far as no recovery has followed them.
    ///
    /// - Parameter node: it stands for those that have had the losses.
    func losses(on node: NodeID) throws -> [DataLoss]
    /// Empty if the source knows no timelines.
    func ranks() throws -> ShardCopy.Ranks
    /// Whether a state of one shard has changes that a copy at this position lacks.
    func hasChanges(in state: SourceState, after position: ShardCopy) throws -> Bool
    /// Returns nil if the source has none, or if the cluster that has written the state still exists.
    ///
    /// - Parameter isForeign: whether the source may belong to another cluster than the one that is recovered.
    func definitions(of state: SourceState, isForeign: Bool) throws -> ClusterDefinitions?
    /// Whether a cluster adds to the source within this time.
    func grows(withinSeconds seconds: Int) throws -> Bool
}

package struct SourceState: Sendable {
    package let slots: SlotSet
    package let unixMilliseconds: Int64
    /// 0 for a backup.
    package var logicalTime: Int64 = 0
    /// The end of the log if the slots are those of one shard in an archive.
    package var position: ShardCopy?
    /// Why the source has later log, but no later state.
    package var shortfall: String?
    /// The logical time of the `DataLoss` before which this is the last state.
    package internal(set) var lossTime: Int64?

    var precedesLoss: Bool { lossTime != nil }

    package init(of slots: SlotSet, at unixMilliseconds: Int64) {
        (self.slots, self.unixMilliseconds) = (slots, unixMilliseconds)
    }
}

/// A backup has no open transaction, and knows nothing about later ones.
package struct BackupSource: RecoverySource {
    private let folder: String
    private let manifest: BackupManifest

    package init(in folder: String) throws { (self.folder, manifest) = (folder, try BackupManifest(in: folder)) }

    package var title: String { "the backup \(folder)" }

    package func states(of slots: SlotSet, until time: Int64) -> [SourceState] {
        [SourceState(of: slots, at: manifest.unixMilliseconds)]
    }

    package func transactions(of state: SourceState, open: [Record]) -> LostTransactions {
        LostTransactions(of: state.slots, open: open)
    }

    package func withBackup(of state: SourceState, _ transactions: LostTransactions, _ body: (String) throws -> Void)
        throws
    {
        // The dead nodes are forgotten only if their replacement can be read.
        let options = CopyOptions(flushes: false, verifies: true, allowsEvictions: false, skipsModuleData: false)
        for shard in manifest.shards where shard.slotSet?.overlaps(state.slots) == true {
            try SnapshotFile("\(folder)/\(shard.file)", of: shard, options).verifyChecksum()
        }
        try body(folder)
    }

    package func losses(on node: NodeID) -> [DataLoss] { [] }
    package func ranks() -> ShardCopy.Ranks { [:] }
    package func hasChanges(in state: SourceState, after position: ShardCopy) -> Bool { false }
    package func definitions(of state: SourceState, isForeign: Bool) -> ClusterDefinitions? { nil }
    package func grows(withinSeconds seconds: Int) -> Bool { false }
}
