// Lets a command reply later, from any thread.

package import ApusCommands
internal import ApusEngine
package import ApusProtocol

/// The way to a client that waits for its reply. Thread: any.
package struct DeferredReply: Sendable {
    private let core: Core
    private let ticket: Ticket
    private let version: UInt8

    package init(_ call: Call) {
        core = call.executor.core
        ticket = call.leaveGap(pausesTransaction: true)
        version = call.reply.version
    }

    package var isAbandoned: Bool { ticket.isAbandoned }

    /// Sends what `write` writes, or the error that it throws.
    package func send(_ write: (ReplyBuffer) throws -> Void) {
        _ = sendIfDone { reply in
            try write(reply)
            return true
        }
    }

    /// - Parameter write: returns false if the reply comes later.
    package func sendIfDone(_ write: (ReplyBuffer) throws -> Bool) -> Bool {
        let reply = ReplyBuffer()
        reply.version = version
        do {
            guard try write(reply) else { return false }
        } catch {
            reply.clear()
            reply.error((error as? CommandError)?.message.map { "\($0)" } ?? "\(error)")
        }
        core.post(.answer(ticket, reply.unsent.array), to: ticket.worker)
        return true
    }
}

/// Moves a value to another thread, while the first one no longer uses it.
package final class UnsafeTransfer<Value>: @unchecked Sendable {
    package var value: Value

    package init(_ value: Value) { self.value = value }
}
