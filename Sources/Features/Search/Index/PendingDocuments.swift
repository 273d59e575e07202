// The keys that an index must still read, because their values were lent or on the disk.

internal import ApusCommands
internal import ApusEngine
internal import ApusKeyspace
internal import ApusProtocol
internal import ApusSystem

/// Thread: the one that has locked all partitions.
struct PendingDocuments {
    private var names: [[UInt8]] = []
    private var window = FetchWindow<[UInt8]>()
    private let wake: @Sendable (Executor) -> Void
    /// The read whose end calls `wake`.
    private weak var waking: (any ColdFetch)?

    /// - Parameter wake: runs on a worker when documents have arrived. A failed read is repeated at the next tick.
    init(wake: @escaping @Sendable (Executor) -> Void) { self.wake = wake }

    var isEmpty: Bool { names.isEmpty && window.isEmpty }
    var isFull: Bool { window.isFull }

    mutating func add(_ name: [UInt8]) { names.append(name) }

    /// Visits the keys that can be read now, and begins to fetch others.
    ///
    /// - Parameter mayWait: false lets `visit` read the disk itself.
    /// - Parameter deadline: in monotonic nanoseconds.
    /// - Returns: false if the time has ended first.
    mutating func read(
        _ call: Call,
        mayWait: Bool,
        until deadline: Int64 = .max,
        _ visit: (Key, Entry?, Keyspace) -> Void
    ) -> Bool {
        var later: [[UInt8]] = []
        defer { names += later }
        if !mayWait { names += exchange(&window, with: FetchWindow()).tags }
        while let (name, ended) = takeNext() {
            name.withBytes { bytes in
                let key = call.key(of: bytes, in: 0)
                let entry = call.keyspace(of: key).storedEntry(of: key, in: 0)
                guard entry?.isLent != true, ended?.failure == nil else { return later.append(name) }
                if mayWait, let cold = entry?.cold, !window.canRead(cold, after: ended, orFetchFor: name) { return }
                withExtendedLifetime(ended) { visit(key, entry, call.keyspace(of: key)) }
            }
            guard Clock.monotonicNanoseconds() <= deadline else { return false }
        }
        if let fetch = window.first, fetch !== waking {
            waking = fetch
            fetch.whenEnded { [weak core = call.executor.core, weak fetch, worker = call.executor.index, wake] in
                if fetch?.failure == nil { core?.post(.perform(wake), to: worker) }
            }
        }
        return true
    }

    private mutating func takeNext() -> (name: [UInt8], ended: (any ColdFetch)?)? {
        if let (name, fetch) = window.takeEnded() { return (name, fetch) }
        return window.isFull ? nil : names.popLast().map { ($0, nil) }
    }
}
