// Messages from thread to thread: many senders, one receiver, one wakeup for many messages.

internal import Synchronization

/// A queue whose receiver takes all messages at once.
public final class Mailbox<Message: Sendable>: Sendable {
    private let waiting = Mutex<[Message]>([])
    /// Changed only while `waiting` is locked.
    private let waitingBytes = Atomic<Int>(0)
    private let hasMessages = Atomic<Bool>(false)
    private let isAsleep = Atomic<Bool>(false)
    private let wake: @Sendable () -> Void

    /// - Parameter wake: a function that wakes the receiver.
    public init(wake: @escaping @Sendable () -> Void) { self.wake = wake }

    /// An estimate of the memory of the messages that the receiver has not taken.
    public var byteCount: Int { waitingBytes.load(ordering: .relaxed) }
    /// Whether senders that can wait must do so.
    public var isCrowded: Bool { byteCount > 1 << 20 }

    /// - Parameter quietly: whether to leave a sleeping receiver asleep. The caller wakes it later with `wakeIfAsleep`.
    /// - Parameter byteCount: the size of the bytes that the message carries.
    public func post(_ message: Message, byteCount: Int = 0, quietly: Bool = false) {
        waiting.withLock { waiting in
            waiting.append(message)
            waitingBytes.store(self.byteCount + byteCount + 128, ordering: .relaxed)
        }
        hasMessages.store(true, ordering: .sequentiallyConsistent)
        if !quietly { wakeIfAsleep() }
    }

    public func wakeIfAsleep() {
        if isAsleep.exchange(false, ordering: .sequentiallyConsistent) { wake() }
    }

    /// Lets the receiver look for work again, even if it is just going to sleep.
    func alert() {
        hasMessages.store(true, ordering: .sequentiallyConsistent)
        wakeIfAsleep()
    }

    /// Exchanges the waiting messages with the array `empty`, so that its memory is used for the next messages.
    public func takeAll(swapping empty: inout [Message]) {
        guard hasMessages.load(ordering: .acquiring) else { return }
        hasMessages.store(false, ordering: .sequentiallyConsistent)
        Self.trim(&empty)
        waiting.withLock { waiting in
            swap(&waiting, &empty)
            waitingBytes.store(0, ordering: .relaxed)
        }
    }

    /// Frees an empty array that a burst of messages has grown. Its memory would count towards `maxmemory`.
    public static func trim(_ messages: inout [Message]) {
        if messages.isEmpty, messages.capacity > 1024 { messages = [] }
    }

    /// Announces that the receiver is going to sleep.
    ///
    /// - Returns: false if there may be a message or an `alert`, so that the receiver must not sleep.
    public func prepareToSleep() -> Bool {
        isAsleep.store(true, ordering: .sequentiallyConsistent)
        guard hasMessages.load(ordering: .sequentiallyConsistent) else { return true }
        isAsleep.store(false, ordering: .sequentiallyConsistent)
        return false
    }

    public func didWake() { isAsleep.store(false, ordering: .relaxed) }
}
