// The reason why a node cannot start.

package struct StartFailure: Error {
    /// The line for the log.
    package let message: String
    /// The reason in more detail, which the log has already; nil if `message` includes it.
    package let cause: String?
    /// Whether the executable writes the message to standard error.
    package let isForTerminal: Bool

    package init(_ message: String, cause: String? = nil, isForTerminal: Bool = false) {
        (self.message, self.cause, self.isForTerminal) = (message, cause, isForTerminal)
    }

    package init(lackingThread name: String) {
        self.init("Cannot start the thread '\(name)': \(Thread.refusalReason).", isForTerminal: true)
    }
}
