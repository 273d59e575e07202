// `/api/plan` and `/api/apply`. Only the plan that a session was shown last can be applied, and only once.

internal import ApusAdmin
internal import ApusSystem
internal import Synchronization

/// A change that waits for the operator's consent.
struct Proposal: Sendable {
    let id: Int
    let change: Change
    /// In monotonic milliseconds.
    let deadline: Int64
}

/// Thread: any.
final class ActionDesk: Sendable {
    struct Plan: Encodable {
        let id: Int
        let steps: [String]
        let remarks: [String]
    }

    struct Consent: Decodable { let id: Int }

    private let lifecycle: Lifecycle
    private let lastID = Atomic(0)
    /// Two changes at a time would spoil each other's plans.
    private let isBusy = Atomic(false)

    private static let consentMilliseconds: Int64 = 300_000

    init(_ lifecycle: Lifecycle) { self.lifecycle = lifecycle }

    func plan(_ action: Action, as visitor: Visitor, in session: ConsoleSession) throws -> Plan {
        let (change, id) = (try action.change(as: visitor), lastID.add(1, ordering: .relaxed).newValue)
        let deadline = Clock.coarseMonotonicMilliseconds() + Self.consentMilliseconds
        session.proposal.withLock { $0 = Proposal(id: id, change: change, deadline: deadline) }
        return Plan(id: id, steps: change.plan, remarks: change.remarks)
    }

    /// Starts the change. It goes on if the browser is closed.
    func apply(_ consent: Consent, in session: ConsoleSession) throws(HTTPError) -> ConsoleJob.Report {
        guard let proposal = session.proposal.withLock({ $0?.id == consent.id ? $0.take() : nil }),
            proposal.deadline > Clock.coarseMonotonicMilliseconds()
        else { throw HTTPError(.conflict, "This plan is outdated. Plan the change again.") }
        guard !isBusy.exchange(true, ordering: .acquiring) else {
            throw HTTPError(.conflict, "Another change is running.")
        }
        let job = ConsoleJob()
        let isStarted = lifecycle.start("console-change") { [self] in
            let result = Result { try proposal.change.run(job) }
            isBusy.store(false, ordering: .releasing)
            job.end(result)
        }
        guard isStarted else {
            isBusy.store(false, ordering: .releasing)
            throw HTTPError(.unavailable, "Cannot start the change: \(Thread.refusalReason).")
        }
        session.job = job
        return job.report
    }
}
