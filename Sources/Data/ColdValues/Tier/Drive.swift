// The shared parts of all segments: the disk with its pages, the queues of reads, and their counters.

internal import ApusConfiguration
internal import ApusKeyspace
internal import ApusProtocol
internal import ApusSystem
internal import Glibc
internal import Synchronization

package struct TierCounters: Sendable {
    package internal(set) var fetchCount = 0
    /// The reads for which a worker has stopped.
    package internal(set) var blockingReadCount = 0
    package internal(set) var readBytes = 0
    package internal(set) var writtenBytes = 0
    package internal(set) var errorCount = 0
}

/// Thread: any.
final class Drive: Sendable {
    let tally = ColdTally()
    let pages = PageMap()
    /// The bytes of the records that keys need.
    let liveBytes = Atomic(0)
    /// The memory of the running compaction and reads, without the results for commands.
    let bufferBytes = Atomic(0)
    /// Signalled once for each fetch in `fetches`.
    private let fetchSignal = Semaphore()
    private let disk: any TierDisk
    private let warn: @Sendable (String) -> Void
    private let endNode: @Sendable (_ failure: String) -> Void
    /// The fetches for the threads that wait in `pread`.
    private let fetches = FetchQueue()
    private let readers = Mutex<(areStarted: Bool, kernel: KernelReader?)>((false, nil))
    private let facts = Mutex((counters: TierCounters(), settings: ColdSettings(), fileBytes: 0))

    private static let attemptCount = 3
    private static let threadCount = 16

    init(
        _ disk: any TierDisk,
        warn: @escaping @Sendable (String) -> Void,
        endNode: @escaping @Sendable (String) -> Void
    ) {
        (self.disk, self.warn, self.endNode) = (disk, warn, endNode)
    }

    var settings: ColdSettings {
        get { facts.withLock { $0.settings } }
        set { facts.withLock { $0.settings = newValue } }
    }
    var counters: TierCounters { facts.withLock { $0.counters } }
    /// The size of the file, for which the file system has given its space.
    var fileBytes: Int { facts.withLock { $0.fileBytes } }

    func count(_ change: (inout TierCounters) -> Void) { facts.withLock { change(&$0.counters) } }

    // MARK: The disk

    func read(_ range: Range<Int>, of extent: Extent) throws(SystemError) -> [UInt8] {
        guard !range.isEmpty else { return [] }
        defer { extendLifetime(extent) }
        var bytes: [UInt8] = []
        bytes.reserveCapacity(range.count)
        try access { () throws(SystemError) in
            if settings.failsReads { throw SystemError("debug-tier-read-errors", code: EIO) }
            for place in extent.places(of: range) { try disk.read(place, appendingTo: &bytes) }
        }
        count { $0.readBytes += range.count }
        return bytes
    }

    func write(_ bytes: [UInt8], below byteLimit: Int) throws(SystemError) -> Extent {
        let extent = pages.allocate(bytes.count, below: byteLimit)
        try access { () throws(SystemError) in
            var start = 0
            for place in extent.places(of: bytes.indices) {
                try bytes.withBytes { bytes throws(SystemError) in
                    try disk.write(bytes[start..<start + place.count], at: place.lowerBound)
                }
                start += place.count
                facts.withLock { $0.fileBytes = max($0.fileBytes, place.upperBound) }
            }
        }
        count { $0.writtenBytes += bytes.count }
        return extent
    }

    /// Gives the free end of the file back to the file system. Thread: the one that writes.
    func trim(toFit byteLimit: Int) {
        guard case let end = pages.endOffset, fileBytes - end > (fileBytes > byteLimit ? 0 : fileBytes / 16) else {
            return
        }
        disk.truncate(to: end)
        facts.withLock { $0.fileBytes = end }
    }

    private func access(_ body: () throws(SystemError) -> Void) throws(SystemError) {
        if case let delay = settings.diskDelayMilliseconds, delay > 0 { usleep(UInt32(delay * 1000)) }
        do { try body() } catch { throw noted(error) }
    }

    /// Counts an error. The log gets the first, the second, the fourth, and so on.
    func noted(_ error: SystemError) -> SystemError {
        let number = facts.withLock { facts in
            facts.counters.errorCount += 1
            return facts.counters.errorCount
        }
        if number.nonzeroBitCount == 1 { warn("Error number \(number) in tier-dir: \(error)") }
        return error
    }

    /// Reads for work that can neither fail nor go on without the value, such as a change of the primary.
    ///
    /// - Returns: nil after it has ended the node. The executable exits before that.
    func orEnd(_ read: () throws(SystemError) -> Segment.Content) -> Segment.Content? {
        for _ in 1..<Self.attemptCount { if let content = try? read() { return content } }
        do { return try read() } catch {
            endNode(
                "A value cannot be read from tier-dir (\(error)). Exiting, so that a replica or the saved files take over."
            )
            return nil
        }
    }

    // MARK: Fetches

    var hasReaders: Bool { readers.withLock { $0.areStarted } }

    /// The threads do large reads, and all reads where the kernel has no asynchronous ones. Returns false if one is
    /// refused.
    func startReaders(_ lifecycle: Lifecycle) -> Bool {
        let kernel = (disk as? TierFile).flatMap { KernelReader($0) }
        if let kernel {
            let isStarted = lifecycle.start("tier-aio", interrupt: kernel.wake) {
                kernel.run(for: self) { lifecycle.hasEnded }
            }
            guard isStarted else { return false }
        }
        readers.withLock { $0 = (true, kernel) }
        return (0..<Self.threadCount).allSatisfy { _ in
            lifecycle.start("tier-reader", interrupt: { self.fetchSignal.signal() }) { [self] in
                while !lifecycle.hasEnded {
                    fetchSignal.wait()
                    _ = fetchNext()
                }
                fetches.close()
            }
        }
    }

    func begin(_ fetch: Fetch, in lane: FetchQueue.Lane) {
        if fetch.byteCount <= KernelReader.greatestRead, let kernel = readers.withLock({ $0.kernel }),
            !facts.withLock({ $0.settings.failsReads })
        {
            return kernel.add(fetch, to: lane)
        }
        fetches.push(fetch, to: lane)
        fetchSignal.signal()
    }

    func passToThreads(_ fetch: Fetch) {
        fetch.putBack()
        fetches.push(fetch, to: .retries)
        fetchSignal.signal()
    }

    /// Returns false if no fetch was waiting.
    func fetchNext() -> Bool {
        let fetch = fetches.pop()
        fetch?.run()
        return fetch != nil
    }
}
