// Writes the log on a thread of its own, so that a disk that hangs stops neither heartbeats nor workers.
//
// A caller waits for its line as long as the disk is quick. So a crash loses no line, and the order of events holds.

internal import Glibc
internal import Synchronization

/// Thread: any.
final class LogWriter: Sendable {
    private struct State {
        var queue: [(text: String, path: String)] = []
        var byteCount = 0
        var addedCount = 0
        var writtenCount = 0
        var droppedCount = 0
        /// When the present write began, in monotonic milliseconds.
        var busySince: Int64?
        /// Until then, no caller waits.
        var slowUntil: Int64 = 0
    }

    private static let patienceMilliseconds: Int64 = 100
    private static let byteLimit = 1 << 20

    private let state = Mutex(State())
    private let additions = Semaphore()

    /// The thread never ends. Returns nil if the system refuses it.
    init?() { guard Thread.start("log", { [self] in run() }, last: {}) != nil else { return nil } }

    /// - Parameter path: empty for standard output.
    static func write(_ text: String, to path: String) {
        let file = unsafe path.isEmpty ? STDOUT_FILENO : open(path, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0o644)
        guard file >= 0 else { return }
        // One call writes the whole text, so that lines of different threads do not mix in the log file.
        _ = unsafe Array(text.utf8).withUnsafeBytes { unsafe Glibc.write(file, $0.baseAddress, $0.count) }
        if !path.isEmpty { close(file) }
    }

    /// Returns the number of lines that were dropped just before this one, because too many waited.
    func add(_ text: String, to path: String) -> Int {
        let (number, droppedCount) = state.withLock { state in
            guard state.byteCount < Self.byteLimit else {
                state.droppedCount += 1
                return (0, 0)
            }
            state.queue.append((text, path))
            state.byteCount += text.utf8.count
            state.addedCount += 1
            return (state.addedCount, exchange(&state.droppedCount, with: 0))
        }
        guard number > 0 else { return 0 }
        additions.signal()
        while isWorthWaiting(for: number) { usleep(20) }
        return droppedCount
    }

    /// Waits up to a second for all lines.
    func flush() {
        for _ in 0..<1000 where state.withLock({ $0.writtenCount < $0.addedCount }) { usleep(1000) }
    }

    private func isWorthWaiting(for number: Int) -> Bool {
        let now = Clock.coarseMonotonicMilliseconds()
        return state.withLock { state in
            if now - (state.busySince ?? now) > Self.patienceMilliseconds { state.slowUntil = now + 5000 }
            return state.writtenCount < number && now >= state.slowUntil
        }
    }

    private func run() {
        while true {
            additions.wait()
            for (text, path) in state.withLock({ exchange(&$0.queue, with: []) }) {
                state.withLock { $0.busySince = Clock.coarseMonotonicMilliseconds() }
                Self.write(text, to: path)
                state.withLock { state in
                    (state.busySince, state.writtenCount) = (nil, state.writtenCount + 1)
                    state.byteCount -= text.utf8.count
                }
            }
        }
    }
}
