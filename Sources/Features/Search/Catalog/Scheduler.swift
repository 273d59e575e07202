// Runs the work of search that no command waits for on its worker: scans, merges, graphs and heavy queries.

internal import ApusEngine
internal import ApusKeyspace
internal import ApusSystem
internal import Synchronization

final class Scheduler: Sendable {
    /// The longest time for which a scan or a query keeps the partitions.
    static let sliceNanoseconds: Int64 = 1_000_000

    let queries = WorkQueue(name: "search-query")
    let maintenance = WorkQueue(name: "search-index")
    private let isScanning = Atomic(false)

    func startScans(of catalog: Catalog, _ executor: Executor) {
        guard catalog.indexes.contains(where: { !$0.isSettled && !$0.isComplete }),
            !isScanning.exchange(true, ordering: .relaxed)
        else { return }
        executor.core.post(.perform { self.scan(catalog, $0) }, to: executor.index)
    }

    /// The worker serves its clients between two slices.
    private func scan(_ catalog: Catalog, _ executor: Executor) {
        var continues = false
        executor.withPartitions(executor.core.partitions.all) {
            guard !executor.core.isLoadingKeys else { return }
            let deadline = Clock.monotonicNanoseconds() + Self.sliceNanoseconds
            continues = catalog.indexes.contains { $0.continueScan(executor.call, until: deadline) }
        }
        if continues { return executor.core.post(.perform { self.scan(catalog, $0) }, to: executor.index) }
        isScanning.store(false, ordering: .relaxed)
        // A query would start a scan that waits for the disk again at once.
        if catalog.indexes.allSatisfy(\.isComplete) { executor.resumeRetries() }
    }

    /// Queues the work that is due for an index. Each piece queues the next ones when it ends.
    func maintain(_ index: Index, _ graphs: SavedGraphs, _ core: Core) {
        let pieces = index.takeWork(saved: graphs) { [weak core] text in
            core?.post(.performWithoutKeys { $0.report(text) }, to: 0)
        }
        for piece in pieces {
            maintenance.add { [weak self, weak index, weak core, memory = core.memory] in
                memory.withCopiesOfIndexes(piece)
                if let index, let core, !core.isLoadingKeys { self?.maintain(index, graphs, core) }
            }
        }
    }
}

/// Jobs for a few threads, which exist only while there is work.
final class WorkQueue: Sendable {
    typealias Job = @Sendable () -> Void

    private let name: String
    private let state = Mutex<(jobs: [Job], threadCount: Int)>(([], 0))

    init(name: String) { self.name = name }

    /// The job waits for a thread that runs, or for `startThreads`.
    func add(_ job: @escaping Job) { state.withLock { $0.jobs.append(job) } }

    func run(on executor: Executor, _ job: @escaping Job) {
        add(job)
        startThreads(executor)
    }

    /// Without a host, as in a simulation, the jobs run at once.
    func startThreads(_ executor: Executor) {
        let limit = max(2, executor.core.workerCount)
        let count = state.withLock { state in
            let count = min(state.jobs.count, limit - state.threadCount)
            state.threadCount += count
            return count
        }
        for _ in 0..<count {
            let host = executor.featureHost
            if host == nil { work() }
            // After a refusal, the next tick tries again.
            if host?.startThread(named: name, work) == false { state.withLock { $0.threadCount -= 1 } }
        }
    }

    private func work() {
        while true {
            let job: Job? = state.withLock { state in
                if Lifecycle.hasEndedForThisThread { state.jobs = [] }
                if state.jobs.isEmpty { state.threadCount -= 1 }
                return state.jobs.isEmpty ? nil : state.jobs.removeFirst()
            }
            guard let job else { return }
            job()
        }
    }
}
