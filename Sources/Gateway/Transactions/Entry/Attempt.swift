// The two kinds of attempts, as their coordinator sees them.

internal import ApusCluster
internal import ApusProtocol

/// One try of a request, with one `TransactionID`. Thread: the worker's.
protocol Attempt: AnyObject {
    /// Whether no home has been asked to decide the attempt.
    var isPreparing: Bool { get }
    /// The time for which it has worked with locks. A conflict loses that time.
    var workMilliseconds: Int64 { get }
    /// The time for which it has waited in the `ScriptQueue`.
    var queuedMilliseconds: Int64 { get }
    /// Whether it is a script that makes progress, and so completes even if its client leaves.
    var isWorking: Bool { get }

    /// Goes on as far as possible. Returns nil if it must be called again, after an answer or at the transport's time.
    func advance(_ output: ReplyBuffer) throws(AttemptFailure) -> TransactionOutcome?
    /// Ends it early, because the client has left.
    func cancel()
}

extension Attempt {
    var queuedMilliseconds: Int64 { 0 }
    var isWorking: Bool { false }
}

/// Ends an attempt. Unless the outcome of `final` says otherwise, nothing has changed.
enum AttemptFailure: Error {
    /// `RetryPolicy` decides by the answer whether to try again.
    case answer(StepAnswer, from: NodeID)
    /// A node cannot be asked now.
    case unavailable(reason: String)
    /// The link to a node is being opened, because nothing has needed it lately.
    case connecting(reason: String)
    /// This participant has too much to copy, so it may be a better home.
    case tooLarge(NodeID)
    /// These calls of a script have failed after the script had gone on without their replies.
    case failedCalls([Int])
    /// A shard has needed this long for a call of a script, and has answered by now.
    case stalled(milliseconds: Int64)
    /// The `ScriptQueue` has given the script's CPU or memory to older scripts.
    case lostTurn
    case final(TransactionOutcome)

    static var unexpectedAnswer: Self { .unavailable(reason: "a node has given an unexpected answer") }

    init(_ error: LayoutError) {
        switch error {
        case .unowned(let slot): self = .unavailable(reason: "no node serves slot \(slot)")
        case .refused(let text): self = .final(.refused(text))
        }
    }
}
