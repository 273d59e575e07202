// Lets blocking commands wait for keys.
//
// If a command cannot be served yet, its body calls `waits(for:…)`. The body runs again whenever one of the keys may be
// ready. If the body calls `waits` again, the client keeps its place in the queue and its deadline. Only `retryTime`
// may change.

public import ApusKeyspace
internal import ApusProtocol

/// The condition that a blocked command waits for.
public struct WaitRequest {
    /// The positions of the keys among the arguments.
    public let keys: Range<Int>
    /// The type of value that can serve the command.
    public let type: ValueType
    /// Whether the command is also retried when a key was removed or has changed its type, so that the command can
    /// reply with an error.
    public let alsoOnDeletion: Bool
    /// The time at which the command times out, in Unix milliseconds; nil if there is no timeout.
    public let deadline: Int64?
    /// The time of the next attempt in Unix milliseconds, even if no key changes; nil if there is no such time.
    public let retryTime: Int64?
    /// Arguments that are replaced before the next attempt: their positions and new texts.
    public let replacements: [(index: Int, text: [UInt8])]
    /// One for each of `keys`, if they are streams.
    package internal(set) var streamWaits: [StreamWait] = []
}

extension Call {
    /// Makes the client wait until the command can be served. At the deadline, the reply is a null array.
    ///
    /// - Returns: false if the client cannot wait, as in a transaction. The body must then reply at once.
    public func waits(
        for keys: Range<Int>,
        of type: ValueType,
        until deadline: Int64?,
        alsoOnDeletion: Bool = false,
        tryingAgainAt retryTime: Int64? = nil,
        replacing replacements: [(index: Int, text: [UInt8])] = []
    ) -> Bool {
        guard host.mayWait else { return false }
        waitRequest = WaitRequest(
            keys: keys,
            type: type,
            alsoOnDeletion: alsoOnDeletion,
            deadline: deadline,
            retryTime: retryTime,
            replacements: replacements
        )
        mustHandleWaits = true
        return true
    }

    /// Returns the deadline for the timeout in seconds at `index`, in Unix milliseconds; nil for 0, which means no
    /// limit.
    public func deadline(seconds index: Int) throws(CommandError) -> Int64? {
        guard let seconds = parseLongDouble(arguments[index]) else {
            throw .text("ERR timeout is not a float or out of range")
        }
        guard let milliseconds = seconds.thousandfold else { throw .text("ERR timeout is out of range") }
        guard milliseconds >= 0 else { throw .text("ERR timeout is negative") }
        return try deadline(in: milliseconds)
    }

    /// Returns the deadline for the timeout in milliseconds at `index`, in Unix milliseconds; nil for 0, which means no
    /// limit.
    public func deadline(milliseconds index: Int) throws(CommandError) -> Int64? {
        let milliseconds = try integer(index, orThrow: .text("ERR timeout is not an integer or out of range"))
        guard milliseconds >= 0 else { throw .text("ERR timeout is negative") }
        return try deadline(in: milliseconds)
    }

    private func deadline(in milliseconds: Int64) throws(CommandError) -> Int64? {
        guard milliseconds > 0 else { return nil }
        let (deadline, isTooFar) = now.addingReportingOverflow(milliseconds)
        guard !isTooFar else { throw .text("ERR timeout is out of range") }
        return deadline
    }
}
