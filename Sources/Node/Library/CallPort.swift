// Takes calls from tasks to the thread that sends them to the node.

internal import ApusEngine
internal import ApusServer
internal import ApusSystem
internal import Synchronization

/// Thread: any.
final class CallPort: Sendable {
    private enum State {
        case open(CallThread)
        case closed(ApusError)
    }

    private let state = Mutex(State.closed(.stopped(failure: nil)))
    private let lastConnection = Atomic<PendingCall.ConnectionID>(0)

    func open(_ node: Node) throws(StartFailure) {
        let thread = try CallThread(node)
        state.withLock { $0 = .open(thread) }
    }

    /// Fails the calls that have no reply, and all later ones. The node's threads must have ended.
    func close(with error: ApusError) {
        let former = state.withLock { exchange(&$0, with: .closed(error)) }
        if case .open(let thread) = former { thread.dispose(with: error) }
    }

    func call(_ arguments: [any ApusArgument], on connection: PendingCall.ConnectionID?) async throws -> ApusReply {
        try Task.checkCancellation()
        let call = PendingCall(arguments, on: connection)
        try post(.send(call))
        return try await withTaskCancellationHandler {
            try await call.result.value.get()
        } onCancel: {
            try? post(.cancel(call))  // If the port is closed, the call has failed already.
        }
    }

    func openConnection() throws(ApusError) -> PendingCall.ConnectionID {
        let connection = lastConnection.add(1, ordering: .relaxed).newValue
        try post(.open(connection))
        return connection
    }

    func closeConnection(_ connection: PendingCall.ConnectionID) { try? post(.close(connection)) }

    private func post(_ order: CallThread.Order) throws(ApusError) {
        try state.withLock { state throws(ApusError) in
            switch state {
            case .open(let thread): thread.orders.post(order)
            case .closed(let error): throw error
            }
        }
    }
}
