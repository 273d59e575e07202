// Remembers a signal whose shutdown has failed. Its sender gets no error, and so would not send it again.

internal import ApusConfiguration

struct ShutdownRetry: Sendable {
    /// An attempt can block the workers for a whole save, so the pause doubles up to this length.
    private static let longestPauseMilliseconds: Int64 = 30_000

    private var options: ShutdownOptions?
    private var pauseMilliseconds: Int64 = 0
    /// In steady milliseconds; nil while an attempt runs.
    private var nextTime: Int64?

    mutating func noteRequest(_ options: ShutdownOptions) {
        (self.options, pauseMilliseconds, nextTime) = (options, 100, nil)
    }

    mutating func noteFailure(at now: Int64) {
        guard options != nil else { return }
        nextTime = now + pauseMilliseconds
        pauseMilliseconds = min(2 * pauseMilliseconds, Self.longestPauseMilliseconds)
    }

    func dueOptions(at now: Int64) -> ShutdownOptions? { now >= nextTime ?? .max ? options : nil }
    mutating func noteAttempt() { nextTime = nil }

    /// Returns whether there was a request.
    mutating func cancel() -> Bool { options.take() != nil }
}
