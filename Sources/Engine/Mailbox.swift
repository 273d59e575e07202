// Messages from thread to thread: many senders, one receiver, one wakeup for many messages.

internal import Synchronization

/// A queue whose receiver takes all messages at once.
public final class Mailbox<Message: Sendable>: Sendable {
    private let waiting = Mutex<[Message]>([])
    private let hasMessages = Atomic<Bool>(false)
    private let isAsleep = Atomic<Bool>(false)
    private let wake: @Sendable () -> Void

    /// - Parameter wake: a function that wakes the receiver.
    public init(wake: @escaping @Sendable () -> Void) { self.wake = wake }

    /// - Parameter quietly: whether to leave a sleeping receiver asleep. The caller wakes it later with `wakeIfAsleep`.
    public func post(_ message: Message, quietly: Bool = false) {
        waiting.withLock { $0.append(message) }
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
        waiting.withLock { swap(&$0, &empty) }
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
