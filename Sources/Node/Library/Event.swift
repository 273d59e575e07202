// Lets tasks wait for something that a thread of a node does once.

internal import Synchronization

/// A value that is set once. Thread: any.
final class Event<Value: Sendable>: Sendable {
    private enum State {
        case waiting([CheckedContinuation<Value, Never>])
        case set(Value)
    }

    private let state = Mutex(State.waiting([]))

    /// Nil until it is set.
    var current: Value? { state.withLock { if case .set(let value) = $0 { value } else { nil } } }

    /// Waits until the value is set, also if the task is cancelled.
    var value: Value {
        get async {
            await withCheckedContinuation { continuation in
                state.withLock { state in
                    switch state {
                    case .waiting(let others): state = .waiting(others + [continuation])
                    case .set(let value): continuation.resume(returning: value)
                    }
                }
            }
        }
    }

    /// Sets the value, unless it is set already.
    func set(_ value: Value) {
        let waiting = state.withLock { state -> [CheckedContinuation<Value, Never>] in
            guard case .waiting(let waiting) = state else { return [] }
            state = .set(value)
            return waiting
        }
        for continuation in waiting { continuation.resume(returning: value) }
    }
}
