// One read by another thread: a record for the commands that wait for it, or some neighbours for a walk.

internal import ApusKeyspace
internal import ApusSystem
internal import Glibc
internal import Synchronization

/// Its segment finds the bytes here as long as a command keeps the fetch. It keeps no record alive. Thread: any.
final class Fetch: ColdFetch {
    private struct State {
        var isTaken = false
        var result: Result<[Segment.Content], SystemError>?
        var waiters: [@Sendable () -> Void] = []
    }

    let byteCount: Int
    private let numbers: [UInt16]
    private let segment: Segment
    private let state = Mutex(State())

    /// - Parameter numbers: in ascending order.
    init(_ numbers: [UInt16], of segment: Segment, byteCount: Int) {
        (self.numbers, self.segment, self.byteCount) = (numbers, segment, byteCount)
    }

    deinit { segment.fetchWasReleased(numbers[0]) }

    var isTaken: Bool { state.withLock { $0.isTaken } }
    var hasEnded: Bool { state.withLock { $0.result != nil } }
    /// Empty unless the records were read.
    var contents: [Segment.Content] { state.withLock { (try? $0.result?.get()) ?? [] } }
    var failure: String? { state.withLock { if case .failure(let error) = $0.result { error.reason } else { nil } } }

    func whenEnded(_ body: @escaping @Sendable () -> Void) {
        let waits = state.withLock { state in
            if state.result == nil { state.waiters.append(body) }
            return state.result == nil
        }
        if !waits { body() }
    }

    // MARK: For readers

    /// A fetch waits in the lane of each client that needs it. Returns true for the first reader.
    func take() -> Bool { state.withLock { !exchange(&$0.isTaken, with: true) } }
    func putBack() { state.withLock { $0.isTaken = false } }

    /// Ends the fetch and returns nil if its value was removed.
    func locate() -> Segment.Location? {
        let location = segment.locate(numbers)
        if location == nil { end(.success([])) }
        return location
    }

    func run() { end(Result { () throws(SystemError) in try segment.load(numbers) }) }
    func cancel() { end(.failure(SystemError("tier-dir", code: ECANCELED))) }

    func end(with bytes: consuming [UInt8], from location: Segment.Location) {
        do { end(.success(try segment.contents(of: bytes, from: location))) } catch { end(.failure(error)) }
    }

    private func end(_ result: Result<[Segment.Content], SystemError>) {
        let waiters = state.withLock { state in
            state.result = result
            return exchange(&state.waiters, with: [])
        }
        for waiter in waiters { waiter() }
    }
}
