// Reads objects ahead of their use, because a store answers many requests in the time of one.

internal import ApusSystem
internal import Glibc
internal import Synchronization

extension Archive {
    /// A thread that has at most one object ready.
    private final class Lane: Sendable {
        let result = Mutex<Result<Blob, any Error>?>(nil)
        let (isReady, isTaken) = (Semaphore(), Semaphore())
        let isCancelled = Atomic<Bool>(false)
    }

    /// Visits the objects in their order, until `visit` returns false.
    package func fetch(
        _ names: [ObjectName],
        atOnce greatestLaneCount: Int = 12,
        _ visit: (ObjectName, Result<Blob, any Error>) throws -> Bool
    ) throws {
        // An object is in memory twice while it is unpacked.
        let byteCount = 2 * names.reduce(1) { max($0, min($1.range?.count ?? .max, ObjectName.partByteCount)) }
        let laneCount = min(greatestLaneCount, max(1, readAheadByteLimit / byteCount))
        let lanes = names.prefix(laneCount).map { _ in Lane() }
        let threads = lanes.enumerated().compactMap { first, lane in
            let work: @Sendable () -> Void = {
                for index in stride(from: first, to: names.count, by: laneCount)
                where !lane.isCancelled.load(ordering: .acquiring) {
                    let result = Result { try read(names[index]) }
                    lane.result.withLock { $0 = result }
                    lane.isReady.signal()
                    lane.isTaken.wait()
                }
            }
            return Thread.start("archive-fetch", work, last: {})
        }
        defer {
            for lane in lanes {
                lane.isCancelled.store(true, ordering: .releasing)
                lane.isTaken.signal()
            }
            for thread in threads { pthread_join(thread, nil) }
        }
        guard threads.count == lanes.count else { throw ArchiveError("A thread cannot start: \(Thread.refusalReason)") }
        for (index, name) in names.enumerated() {
            let lane = lanes[index % laneCount]
            lane.isReady.wait()
            guard let result = lane.result.withLock({ $0.take() }) else {
                preconditionFailure("a lane is ready without a result")
            }
            lane.isTaken.signal()
            guard try visit(name, result) else { return }
        }
    }
}
