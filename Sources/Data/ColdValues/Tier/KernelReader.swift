// Keeps many small reads on their way with one thread, which submits and collects them in batches.
//
// It uses Linux AIO, which the default filters of Docker and systemd allow. Docker forbids io_uring.

internal import ApusConfiguration
internal import ApusProtocol
internal import ApusSystem
internal import CApusSystem
internal import Glibc
internal import Synchronization

/// Memory: owns the kernel's context. Thread: one calls `run`, and any may call `add` and `wake`.
final class KernelReader: @unchecked Sendable {
    private struct Read {
        let fetch: Fetch
        let location: Segment.Location
        let place: Range<Int>
        let buffer: PageBuffer
    }

    static let greatestRead = 64 << 10
    private static let mostBufferBytes = 1 << 20
    private static let depth = Int(APUS_MOST_READS)

    private let queue = FetchQueue()
    private let context: UInt
    private let file: TierFile
    /// Signalled for each result, and for a new fetch while the thread sleeps.
    private let event: Int32
    private let isSleeping = Atomic(false)
    private var reads = [Read?](repeating: nil, count: depth)
    private var freeTags = Array(0..<depth)
    /// The times are in the future only with `debug-tier-delay`.
    private var unsent: [(request: apus_read, dueNanoseconds: Int64)] = []
    private var results = [apus_read](repeating: apus_read(), count: depth)
    private var bufferBytes = 0

    /// Returns nil if the system refuses, or if it would do the reads one after the other.
    init?(_ file: TierFile) {
        guard file.isDirect, case let event = eventfd(0, Int32(EFD_CLOEXEC)), event >= 0 else { return nil }
        guard case let context = apus_reads_open(), context != 0 else {
            close(event)
            return nil
        }
        (self.file, self.event, self.context) = (file, event, context)
    }

    deinit { close(event) }

    func add(_ fetch: Fetch, to lane: FetchQueue.Lane) {
        queue.push(fetch, to: lane)
        if isSleeping.exchange(false, ordering: .sequentiallyConsistent) { wake() }
    }

    @Sendable func wake() { eventfd_write(event, 1) }

    func run(for drive: Drive, until hasEnded: () -> Bool) {
        while !hasEnded() {
            let formerBytes = bufferBytes
            collect(drive)
            prepare(drive)
            submit(drive)
            drive.bufferBytes.add(bufferBytes - formerBytes, ordering: .relaxed)
            isSleeping.store(hasRoom, ordering: .sequentiallyConsistent)
            if !hasRoom || queue.isEmpty {
                apus_wait_for_event(
                    event,
                    unsent.first.map { max(0, $0.dueNanoseconds - Clock.monotonicNanoseconds()) } ?? -1
                )
            }
            isSleeping.store(false, ordering: .relaxed)
        }
        queue.close()
        apus_reads_close(context)
        for tag in reads.indices { remove(tag)?.fetch.cancel() }
    }

    private var hasRoom: Bool { !freeTags.isEmpty && bufferBytes < Self.mostBufferBytes }

    private func prepare(_ drive: Drive) {
        let due = Clock.monotonicNanoseconds() + Int64(drive.settings.diskDelayMilliseconds) * 1_000_000
        while hasRoom, let fetch = queue.pop() {
            guard let location = fetch.locate() else { continue }
            guard let places = location.extent?.places(of: location.range), places.count == 1 else {
                drive.passToThreads(fetch)
                continue
            }
            let (tag, pages) = (freeTags.removeLast(), PageMap.wholePages(around: places[0]))
            let buffer = PageBuffer(byteCount: pages.count)
            reads[tag] = Read(fetch: fetch, location: location, place: places[0], buffer: buffer)
            bufferBytes += pages.count
            unsent.append(
                (apus_read(tag: tag, address: buffer.address, offset: pages.lowerBound, count: pages.count), due)
            )
        }
    }

    private func submit(_ drive: Drive) {
        let now = Clock.monotonicNanoseconds()
        let requests = unsent.prefix { $0.dueNanoseconds <= now }.map { $0.request }
        guard !requests.isEmpty else { return }
        unsent.removeFirst(requests.count)
        let count = unsafe apus_reads_submit(context, file.descriptor, event, requests, requests.count)
        for request in requests[count...] { if let read = remove(request.tag) { drive.passToThreads(read.fetch) } }
    }

    /// A thread repeats a read that has failed, and reports the error.
    private func collect(_ drive: Drive) {
        guard freeTags.count + unsent.count < Self.depth else { return }
        let count = unsafe apus_reads_collect(context, &results)
        for result in results[..<count] {
            guard let read = remove(result.tag) else { continue }
            guard result.count == read.buffer.byteCount else {
                drive.passToThreads(read.fetch)
                continue
            }
            var bytes: [UInt8] = []
            read.buffer.append(read.place, to: &bytes)
            drive.count { $0.readBytes += read.place.count }
            read.fetch.end(with: consume bytes, from: read.location)
        }
    }

    private func remove(_ tag: Int) -> Read? {
        guard let read = reads[tag].take() else { return nil }
        freeTags.append(tag)
        bufferBytes -= read.buffer.byteCount
        return read
    }
}
