// The clients that get messages with the next batch, and the pause before it. `Worker+Pushing` explains the pause.

internal import ApusProtocol

/// Thread: the worker's. Times are monotonic nanoseconds.
struct PushBatch {
    /// Whether a client is in the batch.
    struct Entry {
        fileprivate var isListed = false
    }

    private var clients: [Client] = []
    /// The clients before this index were taken by `next`.
    private var nextIndex = 0
    /// When the next batch may be sent; nil: at once.
    private var pauseEnd: Int64?
    private let joined = ReplyBuffer(capacity: 1024)

    /// No pause follows a batch for fewer clients than this.
    private static let largeCount = 100
    private static let longestPause: Int64 = 10_000_000

    var isEmpty: Bool { @inline(__always) get { clients.isEmpty } }
    /// Whether a pause must follow this batch.
    var isLarge: Bool { clients.count - nextIndex >= Self.largeCount }

    /// Adds a client, unless it is in the batch.
    mutating func add(_ client: Client) {
        if !exchange(&client.pushEntry.isListed, with: true) { clients.append(client) }
    }

    /// Removes the client that was added first.
    mutating func next() -> Client? {
        guard nextIndex < clients.count else {
            clients.removeAll(keepingCapacity: true)
            nextIndex = 0
            return nil
        }
        let client = clients[nextIndex]
        nextIndex += 1
        client.pushEntry.isListed = false
        return client
    }

    /// Lends the next bytes of a client's messages to `body`. The client must have messages.
    func withNextBytes<Result>(of client: Client, _ body: (Bytes) -> Result) -> Result {
        client.pushes.withNextBytes(joiningIn: joined, body)
    }

    // MARK: Pausing

    /// The time until the next batch may be sent. `now` is evaluated only after a large batch.
    func remainingPause(at now: @autoclosure () -> Int64) -> Int64 { pauseEnd.map { max(0, $0 - now()) } ?? 0 }

    /// Begins a pause that is as long as a large batch has taken, up to a limit.
    mutating func pause(afterBatchFrom start: Int64, to end: Int64) {
        pauseEnd = end + min(end - start, Self.longestPause)
    }

    mutating func endPause() { pauseEnd = nil }
}
