// A record that another thread reads for the commands that wait for it.

internal import ApusKeyspace
internal import ApusSystem
internal import Synchronization

/// Memory: owns a reference to the record. Its segment finds the bytes here as long as a command keeps the fetch.
final class Fetch: ColdFetch {
    private struct State {
        var result: Result<[UInt8], SystemError>?
        var waiters: [@Sendable () -> Void] = []
    }

    private let number: UInt16
    private let segment: Segment
    private let state = Mutex(State())

    init(_ number: UInt16, of segment: Segment) { (self.number, self.segment) = (number, segment) }

    deinit { segment.fetchWasReleased(number) }

    var hasEnded: Bool { state.withLock { $0.result != nil } }
    var record: [UInt8]? { state.withLock { try? $0.result?.get() } }
    var failure: String? { state.withLock { if case .failure(let error) = $0.result { error.reason } else { nil } } }

    func whenEnded(_ body: @escaping @Sendable () -> Void) {
        let waits = state.withLock { state in
            if state.result == nil { state.waiters.append(body) }
            return state.result == nil
        }
        if !waits { body() }
    }

    func run() {
        let result = Result { () throws(SystemError) in try segment.load(number) }
        let waiters = state.withLock { state in
            state.result = result
            return exchange(&state.waiters, with: [])
        }
        for waiter in waiters { waiter() }
    }
}
