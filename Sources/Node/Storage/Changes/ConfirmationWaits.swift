// Waits until replicas or the disk have confirmed changes: for WAIT, WAITAOF, slot imports and the shutdown.

package import ApusCommands
package import ApusEngine
internal import Synchronization

/// Thread: any. Its lock is taken before those of the change log, the append-only file and `Replication`.
package final class ConfirmationWaits: Sendable {
    private struct Wait {
        let clientID: Int64
        /// In steady milliseconds.
        let deadline: Int64
        /// The gap in the reply, if the client waits in WAIT or WAITAOF.
        var ticket: Ticket?
        let attempt: Attempt
    }

    /// Returns whether the wait has ended. It is always true if `isLate`.
    package typealias Attempt = @Sendable (_ isLate: Bool) -> Bool

    /// Returns the reply, or nil if the client must still wait. It is never nil if `isLate`.
    package typealias Reply = @Sendable (_ isLate: Bool) -> [UInt8]?

    private let waits = Mutex<[Wait]>([])

    /// Makes the client of `call` wait until `reply` returns something.
    package func add(_ call: Call, until deadline: Int64?, _ reply: @escaping Reply) {
        let (core, ticket) = (call.executor.core, call.leaveGap())
        add(
            call.session.id,
            until: deadline.map(call.executor.steadyTime) ?? .max,
            now: call.executor.now,
            ticket: ticket
        ) { isLate in
            guard let reply = reply(isLate) else { return false }
            core.post(.answer(ticket, reply), to: ticket.worker)
            return true
        }
    }

    /// Calls `attempt` now and at each call of `answer`, until it returns true.
    package func add(
        _ clientID: Int64,
        until deadline: Int64,
        now: Int64,
        ticket: Ticket? = nil,
        _ attempt: @escaping Attempt
    ) {
        waits.withLock { $0.append(Wait(clientID: clientID, deadline: deadline, ticket: ticket, attempt: attempt)) }
        // A confirmation may have come just before.
        answer(now: now)
    }

    /// Ends the client's WAIT or WAITAOF with `error`, or as if its time were over. Returns whether it was waiting.
    package func unblock(_ clientID: Int64, error: String?, in core: Core) -> Bool {
        waits.withLock { waits in
            guard let index = waits.firstIndex(where: { $0.clientID == clientID }), let ticket = waits[index].ticket
            else { return false }
            let wait = waits.remove(at: index)
            guard let error else { return wait.attempt(true) }
            core.post(.answer(ticket, Array("-\(error)\r\n".utf8)), to: ticket.worker)
            return true
        }
    }

    /// Removes the waits of `clientID` without answering them.
    package func remove(_ clientID: Int64) { waits.withLock { $0.removeAll { $0.clientID == clientID } } }

    package func removeAll() { waits.withLock { $0 = [] } }

    /// Ends the waits whose changes are confirmed, and those whose time is over.
    package func answer(now: Int64) { waits.withLock { $0.removeAll { $0.attempt($0.deadline <= now) } } }
}
