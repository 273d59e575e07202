// `/api/job`: the progress of a change that was applied.

internal import ApusAdmin
internal import Synchronization

/// Thread: any.
final class ConsoleJob: Reporter {
    struct Report: Sendable, Encodable {
        var isRunning = true
        /// The steps that have begun.
        var notes: [String] = []
        /// The slots that have moved or the keys that were deleted, and their expected number.
        var done = 0
        var total: Int?
        var failure: String?
    }

    private let state = Mutex(Report())

    var report: Report { state.withLock { $0 } }

    func note(_ text: String) { state.withLock { $0.notes.append(text) } }

    func update(_ progress: Progress) { state.withLock { ($0.done, $0.total) = (progress.done, progress.total) } }

    func end(_ result: Result<Void, any Error>) {
        state.withLock { report in
            report.isRunning = false
            if case .failure(let error) = result { report.failure = "\(error)" }
        }
    }
}
