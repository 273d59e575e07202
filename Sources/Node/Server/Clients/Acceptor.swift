// Remembers the listening sockets on which connections may still wait. The poller reports them only once.

internal import ApusSystem

/// Thread: the first worker's.
struct Acceptor {
    private var pausedListeners: Set<Poller.Token> = []
    private var hasFailed = false

    func isPaused(_ listener: Poller.Token) -> Bool { pausedListeners.contains(listener) }

    /// Notes that a socket has reached its limit of connections for this turn.
    mutating func pause(_ listener: Poller.Token) { pausedListeners.insert(listener) }
    mutating func resume(_ listener: Poller.Token) { pausedListeners.remove(listener) }

    /// Notes that accepting has failed, usually for lack of descriptors.
    mutating func noteFailure() { hasFailed = true }

    /// Returns whether all sockets must be tried again, because accepting has failed since the last call.
    mutating func takeRetry() -> Bool { exchange(&hasFailed, with: false) }
}
