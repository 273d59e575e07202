// Saves nodes.conf for the cluster's thread, and decides what goes on while the disk hangs or is full.
//
// A save is usually complete before the next effect. If it is late or fails, the node goes on without it, unless the text
// has new `Commitments`. The few effects that rely on the save wait here (docs/internals/sick-nodes.md).

internal import ApusCluster
internal import ApusStorage
internal import ApusSystem

/// Thread: the cluster's.
struct NodesFileKeeper {
    /// After this time, a slow disk counts as one that hangs.
    private static let stuckMilliseconds: Int64 = 2000

    private let file: NodesFile
    private let disk: ClusterDisk
    private let lifecycle: Lifecycle
    /// The commitments of the newest text. No version that the disk may have has fewer.
    /// Nil before the first save of a new node.
    private var commitments: Commitments?
    private var held: [(effect: ClusterEffect, time: Instant)] = []
    /// Whether the newest text may not be in the file.
    private(set) var isBehind = false
    private(set) var saveCount = 0

    /// - Parameter saved: the commitments in the file.
    init(_ file: NodesFile, saved: Commitments?, _ disk: ClusterDisk, _ lifecycle: Lifecycle) {
        (self.file, commitments, self.disk, self.lifecycle) = (file, saved, disk, lifecycle)
    }

    var failure: SystemError? { file.failure }
    /// Whether a new save would fail, or take seconds.
    var isStuck: Bool { failure != nil || lifecycle.diskWaits.milliseconds(for: .nodesFile) >= Self.stuckMilliseconds }
    var canSave: Bool { !isBehind && !isStuck }
    /// Whether a client should no longer wait for the last save.
    var isOverdue: Bool {
        failure != nil || lifecycle.diskWaits.milliseconds(for: .nodesFile) >= 5 * Self.stuckMilliseconds
    }

    func hasNewCommitments(_ state: ClusterState) -> Bool { commitments.map(Commitments(state).exceed) ?? true }

    /// With new commitments, this waits without a limit, so the members take the node for dead. A failure then ends it.
    mutating func save(_ state: ClusterState, durably: Bool) {
        let (text, new) = (Array(state.nodesConfiguration.utf8), Commitments(state))
        let isBinding = commitments.map(new.exceed) ?? true
        // This job may replace one that had to be durable.
        let isDurable = durably || isBehind || failure != nil
        disk.submit(.save) { [file] in if isDurable { file.save(text) } else { file.write(text) } }
        if isBinding || !isBehind {
            disk.wait(for: .save, patience: isBinding ? nil : state.configuration.nodeTimeout.wholeMilliseconds / 12)
        }
        (commitments, isBehind) = (new, !disk.hasFinished(.save) || failure != nil)
        saveCount += 1
        if isBinding { file.endNodeIfFailing() }
    }

    func syncInBackground() { disk.submit(.sync) { [file] in file.syncInBackground() } }

    /// Saves the same text again, which repeats a failed save, and shows a fault of a disk that is not used otherwise.
    func probe() { disk.submit(.probe) { [file] in file.saveAgain() } }

    /// Returns true if the effect must wait. `takeDueEffects` returns it later.
    mutating func holds(_ effect: ClusterEffect, at now: @autoclosure () -> Instant) -> Bool {
        guard isBehind, effect.reliesOnSave else { return false }
        held.append((effect, now()))
        return true
    }

    /// Returns the held effects if the save is complete. Those that are too old to matter are lost, like packets.
    mutating func takeDueEffects(since oldest: Instant) -> [ClusterEffect] {
        guard isBehind else { return [] }
        held.removeAll { $0.time < oldest }
        isBehind = !disk.hasFinished(.save) || failure != nil
        return isBehind ? [] : exchange(&held, with: []).map(\.effect)
    }
}
