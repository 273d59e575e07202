// Collects the state of a node's disks for its `Fitness`.

internal import ApusArchiver
internal import ApusCluster
internal import ApusColdValues
internal import ApusEngine
internal import ApusStorage
package import ApusSystem
internal import Synchronization

extension Node {
    /// The parts whose last write has failed. Thread: any.
    package var failingDiskParts: [DiskPart] {
        DiskPart.allCases.filter { part in
            switch part {
            case .appendOnlyFile: storage.appendOnlyFile.status.withLock { $0.isOn && $0.writeError != nil }
            case .spool: archiver.hasSpoolError
            case .tier: coldStorage.tierFailure != nil
            case .nodesFile: nodesFile?.failure != nil
            }
        }
    }

    /// - Parameter pause: for how long the process has not run since the last call.
    func vitalSigns(pause: Duration) -> VitalSigns {
        var signs = VitalSigns()
        signs.diskWait = .milliseconds(lifecycle.diskWaits.milliseconds())
        if storage.appendOnlyFile.holdsReplies {
            signs.replyWait = .milliseconds(appendOnlyWaitMilliseconds)
        }
        signs.refusesWrites = core.conditions.read { $0.writeRefusal?.isAboutDisk == true }
        (signs.hasDiskError, signs.pause) = (!failingDiskParts.isEmpty, pause)
        return signs
    }
}
