// Waits for a value from another thread.

internal import Synchronization

/// Calls `start`, and blocks until some thread has called the function that `start` was given.
package func awaitResult<Value: Sendable>(of start: (_ finish: @escaping @Sendable (Value) -> Void) -> Void) -> Value {
    let result = Mutex<Value?>(nil)
    let isDone = Semaphore()
    start { value in
        result.withLock { $0 = value }
        isDone.signal()
    }
    isDone.wait()
    guard let value = result.withLock({ $0 }) else { preconditionFailure("the result is stored before the signal") }
    return value
}
