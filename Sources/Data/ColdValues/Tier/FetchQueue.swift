// The fetches that wait for the disk. Clients take turns, and a fetch that nobody keeps is dropped.

internal import Synchronization

/// Thread: any.
final class FetchQueue: Sendable {
    enum Lane: Hashable {
        case client(Int64, isAhead: Bool)
        /// Snapshots, and other walks through all values.
        case walks
        case retries
    }

    private struct Waiting { weak var fetch: Fetch? }

    private struct State {
        /// No lane is empty, and each has one place in `turns`.
        var lanes: [Lane: Queue<Waiting>] = [:]
        var turns = Queue<Lane>()
        var isClosed = false

        mutating func pop() -> Waiting? {
            guard let lane = turns.pop(), let index = lanes.index(forKey: lane) else { return nil }
            let next = lanes.values[index].pop()
            if lanes.values[index].isEmpty { lanes.remove(at: index) } else { turns.push(lane) }
            return next
        }
    }

    private let state = Mutex(State())

    var isEmpty: Bool { state.withLock { $0.lanes.isEmpty } }

    func push(_ fetch: Fetch, to lane: Lane) {
        let isClosed = state.withLock { state in
            guard !state.isClosed else { return true }
            let formerCount = state.lanes.count
            state.lanes[lane, default: Queue()].push(Waiting(fetch: fetch))
            if state.lanes.count > formerCount { state.turns.push(lane) }
            return false
        }
        if isClosed { fetch.cancel() }
    }

    /// The caller must end the fetch.
    func pop() -> Fetch? {
        while let next = state.withLock({ $0.pop() }) {
            if let fetch = next.fetch, fetch.take() { return fetch }
        }
        return nil
    }

    /// Cancels the present and all later fetches, because the node ends.
    func close() {
        state.withLock { $0.isClosed = true }
        while let fetch = pop() { fetch.cancel() }
    }
}

private struct Queue<Element> {
    private var new: [Element] = []
    private var old: [Element] = []

    var isEmpty: Bool { new.isEmpty && old.isEmpty }

    mutating func push(_ element: Element) { new.append(element) }

    mutating func pop() -> Element? {
        if old.isEmpty {
            swap(&new, &old)
            old.reverse()
        }
        return old.popLast()
    }
}
