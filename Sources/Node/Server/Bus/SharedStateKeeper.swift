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
    private let file: SharedStateFile
    /// The reason why the file is older than the table; nil if it is current.
    private(set) var saveFailure: String?
    private var completions: [UInt64: (SharingReport) -> Void] = [:]

    init(_ configuration: Configuration) { file = SharedStateFile(configuration) }

    /// Applies the table also if it cannot be saved, because a deleted user must lose its access in any case.
    mutating func adopt(_ table: SharedTable, on node: Node) {
        save(table, node.log)
        node.sharedState.table.withLock { $0 = table }
        if let apply = node.sharedState.apply.withLock({ $0 }) { node.core.post(.perform(apply), to: 0) }
    }

    mutating func save(_ table: SharedTable, _ log: Log) {
        do throws(SystemError) {
            try file.save(table)
            saveFailure = nil
        } catch {
            let failure = "The shared state is in force, but cannot be saved: \(error.reason)"
            if exchange(&saveFailure, with: failure) == nil { log.warning(failure) }
        }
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
