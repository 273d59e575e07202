// Computes a SHA-256 on a thread of its own, because it takes as long as encoding the keys of a file.

internal import ApusProtocol
internal import ApusSystem
internal import Glibc
internal import Synchronization

/// Thread: one at a time.
final class BackgroundDigest {
    /// Thread: `digest` belongs to the background thread until that has ended.
    private final class Queue: @unchecked Sendable {
        let digest: FileDigest
        let pieces = Mutex<[[UInt8]]>([])
        let (work, room) = (Semaphore(), Semaphore(16))

        init() throws { digest = try FileDigest() }

        /// Ends at a signal without a piece.
        func run() {
            while true {
                work.wait()
                guard let piece = pieces.withLock({ $0.isEmpty ? nil : $0.removeFirst() }) else { return }
                digest.update(with: piece[...])
                room.signal()
            }
        }
    }

    private static let pieceByteCount = 256 << 10

    private let queue: Queue
    private var thread: pthread_t?
    private var piece: [UInt8] = []

    init() throws {
        queue = try Queue()
        thread = Thread.start("digest", { [queue] in queue.run() }, last: {})
        guard thread != nil else { throw AdminError("A thread cannot start: \(Thread.refusalReason)") }
    }

    deinit { join() }

    func update(with bytes: Bytes) {
        for start in stride(from: 0, to: bytes.count, by: Self.pieceByteCount) {
            piece.reserveCapacity(2 * Self.pieceByteCount)
            piece.append(bytes[start..<min(bytes.count, start + Self.pieceByteCount)])
            if piece.count >= Self.pieceByteCount { pass() }
        }
    }

    /// Returns the digest in hexadecimal digits. No bytes may follow.
    func finish() -> String {
        pass()
        join()
        return queue.digest.finish()
    }

    private func pass() {
        let full = exchange(&piece, with: [])
        queue.room.wait()
        queue.pieces.withLock { $0.append(full) }
        queue.work.signal()
    }

    private func join() {
        guard let thread = thread.take() else { return }
        queue.work.signal()
        pthread_join(thread, nil)
    }
}
