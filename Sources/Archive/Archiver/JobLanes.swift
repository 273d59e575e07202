// The threads that wait for the store, one for each lane of jobs.

internal import ApusArchiveRules
internal import ApusSystem
internal import Synchronization

/// Thread: any.
final class JobLanes: Sendable {
    private let jobs = Mutex<[StoreJob.Lane: StoreJob]>([:])
    private let signals = StoreJob.Lane.allCases.map { _ in Semaphore() }

    /// Returns false if the system refuses a thread.
    func start(_ lifecycle: Lifecycle, _ run: @escaping @Sendable (StoreJob) -> Void) -> Bool {
        zip(StoreJob.Lane.allCases, ["archive-log", "archive-base", "archive-audit", "archive-survey"]).allSatisfy {
            lane,
            name in
            let signal = signals[lane.rawValue]
            return lifecycle.start(name, interrupt: signal.signal) { [self] in
                while !lifecycle.hasEnded {
                    if let job = jobs.withLock({ $0.removeValue(forKey: lane) }) { run(job) } else { signal.wait() }
                }
            }
        }
    }

    func add(_ job: StoreJob) {
        let former = jobs.withLock { $0.updateValue(job, forKey: job.lane) }
        assert(former == nil, "a lane has one job at a time")
        signals[job.lane.rawValue].signal()
    }
}
