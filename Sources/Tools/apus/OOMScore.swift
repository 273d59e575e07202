// Tells the kernel how readily it may kill the process when memory runs out (`oom-score-adj`).

internal import ApusConfiguration
internal import ApusSystem
internal import Glibc
internal import Synchronization

/// Keeps /proc/self/oom_score_adj consistent with the configuration and the node's role. Thread: any.
final class OOMScore: Sendable {
    private struct State {
        var mode = OOMScoreMode.no
        var scores = (primary: 0, replica: 0)
        var isReplica = false
        /// The score from before the server changed it; nil while `oom-score-adj` is off.
        var original: Int?
    }

    private static let path = "/proc/self/oom_score_adj"
    private let state = Mutex(State())
    private let log: Log

    init(log: Log) { self.log = log }

    /// Applies the configured score. Returns false if that fails. A lower score may need privileges.
    @discardableResult
    func adopt(_ configuration: Configuration) -> Bool {
        let scores = configuration.oomScores
        return update { ($0.mode, $0.scores) = (configuration.oomScoreMode, (scores[0], scores[1])) }
    }

    func setRole(isReplica: Bool) { _ = update { $0.isReplica = isReplica } }

    private func update(_ change: (inout State) -> Void) -> Bool {
        state.withLock { state in
            change(&state)
            guard state.mode != .no else { return state.original.take().map(write) ?? true }
            guard let original = state.original ?? read() else { return false }
            state.original = original
            let score = state.isReplica ? state.scores.replica : state.scores.primary
            return write(state.mode == .absolute ? score : original + score)
        }
    }

    private func read() -> Int? {
        guard let line = Files.read(Self.path) else {
            log.warning("Unable to read \(SystemError("oom_score_adj"))")
            return nil
        }
        return Int(String(decoding: line.dropLast(), as: UTF8.self))
    }

    private func write(_ score: Int) -> Bool {
        let file = unsafe open(Self.path, O_WRONLY | O_CLOEXEC)
        defer { if file >= 0 { close(file) } }
        let line = "\(min(max(score, -1000), 1000))\n"
        if file >= 0, unsafe Glibc.write(file, line, line.utf8.count) > 0 { return true }
        log.warning("Unable to write \(SystemError("oom_score_adj"))")
        return false
    }
}
