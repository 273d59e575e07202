// Carries out the state machine's effects about shared entries: saves them, has them applied, and sends the replies.

internal import ApusCluster
internal import ApusConfiguration
internal import ApusCoordination
internal import ApusEngine
internal import ApusStorage
internal import ApusSystem
internal import Synchronization

/// Thread: the cluster's.
struct SharedStateKeeper {
    private final class LastFailure: Sendable { let reason = Mutex<String?>(nil) }

    private let file: SharedStateFile
    private let disk: ClusterDisk
    private let lastFailure = LastFailure()
    private var completions: [UInt64: (SharingReport) -> Void] = [:]

    init(_ configuration: Configuration, _ disk: ClusterDisk) {
        (file, self.disk) = (SharedStateFile(configuration), disk)
    }

    /// The reason why the file is older than the table; nil if it is current.
    var saveFailure: String? {
        (disk.hasFinished(.sharedState) ? lastFailure.reason.withLock { $0 } : "the disk does not answer").map(
            Self.text
        )
    }

    /// Applies the table also if it cannot be saved, because a deleted user must lose its access in any case.
    func adopt(_ table: SharedTable, patience: Duration, on node: Node) {
        save(table, node.log)
        disk.wait(for: .sharedState, patience: patience.wholeMilliseconds)
        node.sharedState.table.withLock { $0 = table }
        if let apply = node.sharedState.apply.withLock({ $0 }) { node.core.post(.perform(apply), to: 0) }
    }

    func save(_ table: SharedTable, _ log: Log) {
        disk.submit(.sharedState) { [file, lastFailure] in
            var reason: String?
            do throws(SystemError) { try file.save(table) } catch { reason = error.reason }
            let former = lastFailure.reason.withLock { exchange(&$0, with: reason) }
            if let reason, former == nil { log.warning(Self.text(reason)) }
        }
    }

    private static func text(_ reason: String) -> String {
        "The shared state is in force, but cannot be saved: \(reason)"
    }

    mutating func expect(_ number: UInt64, _ completion: @escaping (SharingReport) -> Void) {
        completions[number] = completion
    }

    mutating func finish(_ number: UInt64, with report: SharingReport) {
        completions.removeValue(forKey: number)?(report)
    }
}

extension ClusterThread {
    func share(_ values: [SharedKey: [UInt8]?], then completion: @escaping (SharingReport) -> Void)
        throws(SharingRefusal)
    {
        keeper.expect(try state.share(values, at: now), completion)
    }

    func noteApplied(_ outcomes: [SharedOutcome]) {
        var outcomes = outcomes
        for index in outcomes.indices where outcomes[index].failure == nil {
            outcomes[index].failure = keeper.saveFailure
        }
        state.noteApplied(outcomes, at: now)
    }
}
