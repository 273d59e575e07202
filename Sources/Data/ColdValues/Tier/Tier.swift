// Appends values to segments, writes the full ones, and compacts the file.
//
// The tier is full when its live bytes reach a mark. Below it, a value may have to wait for a compaction, or for a
// snapshot that still needs removed values.

internal import ApusConfiguration
internal import ApusKeyspace
internal import ApusProtocol
internal import ApusSystem
internal import Glibc
internal import Synchronization

/// Thread: any. One thread calls `work` and `tick`.
final class Tier: Sendable {
    private struct State {
        var byteLimit = 0
        /// The usual bytes of a segment.
        var capacity = Tier.capacities.lowerBound
        var segmentCount = 0
        var open: Segment?
        var openBytes = 0
        /// The segments of the next blocks.
        var unwritten: [[Segment]] = []
        var unwrittenSpace = 0
        /// The pages of all written and unwritten blocks, in bytes.
        var claimedSpace = 0
        /// The free space for which a value waits.
        var wantedSpace = 0
        /// The error that keeps a segment in memory, or keeps the tier from making room.
        var failure: String?
        /// For so many ticks after a failed write, the file does not try to grow.
        var cautiousTicks = 0

        mutating func enqueue(_ segments: [Segment]) {
            let space = PageMap.space(for: segments.reduce(0) { $0 + $1.byteCount })
            unwritten.append(segments)
            unwrittenSpace += space
            claimedSpace += space
        }
    }

    let drive: Drive
    /// Rings when there is something to `work` on.
    let alarm = Alarm()
    let usesSlack = Atomic(false)
    private let state = Mutex(State())
    private let blocks = Mutex(Blocks())

    private static let capacities = (128 << 10)...Segment.greatestCapacity
    private static let leastByteLimit = 3 << 20
    /// Writers wait while the bytes of so many segments wait for the disk.
    private static let mostUnwritten = 2

    init(_ drive: Drive) { self.drive = drive }

    var byteLimit: Int { state.withLock { limit($0) } }
    /// The live bytes at which the tier is full.
    var fullBytes: Int { state.withLock { mark($0) } }
    var isHalfEmpty: Bool { liveBytes <= fullBytes / 2 }
    var failure: String? { state.withLock { $0.failure } }
    var bufferBytes: Int {
        state.withLock { $0.unwrittenSpace + ($0.open == nil ? 0 : $0.capacity) }
            + drive.bufferBytes.load(ordering: .relaxed)
    }

    /// About six segments are in memory at once, which is a twentieth of `memoryLimit`.
    func setByteLimit(_ limit: Int, memoryLimit: Int) {
        let share = PageMap.space(for: min(limit, memoryLimit) / 128)
        state.withLock { state in
            state.byteLimit = max(limit, Self.leastByteLimit)
            state.capacity = min(max(share, Self.capacities.lowerBound), Self.capacities.upperBound)
        }
    }

    // MARK: Room

    private var liveBytes: Int { drive.liveBytes.load(ordering: .relaxed) }

    private func limit(_ state: State) -> Int {
        state.cautiousTicks > 0 ? min(state.byteLimit, drive.fileBytes) : state.byteLimit
    }

    private func mark(_ state: State) -> Int { max(0, limit(state) / 16 * 15 - state.capacity) }

    /// Compactions can always make room for so many live bytes.
    private func ceiling(_ state: State) -> Int {
        limit(state) - limit(state) / Blocks.wasteDivisor - 4 * PageMap.pageByteCount
    }

    private func freeSpace(_ state: State) -> Int {
        limit(state) - state.claimedSpace - PageMap.space(for: state.openBytes)
    }

    var hasRoom: Bool { state.withLock { hasRoom($0) } }

    private func hasRoom(_ state: State) -> Bool {
        guard state.failure == nil else { return false }
        guard usesSlack.load(ordering: .relaxed) else { return liveBytes < mark(state) }
        return liveBytes + state.capacity < ceiling(state) || freeSpace(state) > state.capacity
    }

    // MARK: Appending

    func append(_ value: Bytes, packedWith dictionary: ColdHolder?) -> Freezing {
        let count = Segment.headByteCount + value.count
        return state.withLock { state in
            guard value.count <= Segment.greatestValue, hasRoom(state) else { return .refused }
            guard PageMap.space(for: count) <= freeSpace(state) else {
                guard liveBytes + count <= ceiling(state) else { return .refused }
                state.wantedSpace = max(state.wantedSpace, PageMap.space(for: count))
                seal(&state)
                alarm.ring()
                return .wait
            }
            // A large value gets a segment of its own, so that no compaction copies it.
            let rest = state.capacity - state.openBytes
            if count >= state.capacity || count > rest && rest < PageMap.pageByteCount { seal(&state) }
            if state.open == nil, state.unwrittenSpace < Self.mostUnwritten * state.capacity {
                state.segmentCount += 1
                state.open = Segment(number: state.segmentCount, capacity: max(count, state.capacity), on: drive)
            }
            guard let open = state.open else {
                alarm.ring()
                return .wait
            }
            let (body, isFull) = open.append(value, packedWith: dictionary)
            state.openBytes += count
            if isFull || state.openBytes >= state.capacity { seal(&state) }
            return .done(open, body: body)
        }
    }

    /// Blocks for about a second at most. Returns whether a block was written meanwhile.
    func waitForWrites() -> Bool {
        let before = state.withLock { $0.unwrittenSpace }
        guard before > 0, drive.hasReaders else { return false }  // A simulation has no threads.
        for _ in 0..<5000 where failure == nil {
            if state.withLock({ $0.unwrittenSpace }) < before { return true }
            usleep(200)
        }
        return false
    }

    private func seal(_ state: inout State) {
        guard let segment = state.open.take() else { return }
        state.openBytes = 0
        state.enqueue([segment])
        alarm.ring()
    }

    // MARK: The writer

    /// Frees the blocks without needed records. Called about once a second.
    func tick() {
        state.withLock { state in
            state.cautiousTicks = max(0, state.cautiousTicks - 1)
            if drive.settings.freezesAtOnce { seal(&state) }
        }
        merge(blocks.withLock { $0.dead })
        drive.trim(toFit: state.withLock { $0.byteLimit })
        blocks.withLock { $0.tick() }
    }

    /// Writes or compacts one block. Returns whether more can be done at once.
    func work() -> Bool {
        var (hasWorked, failure): (Bool, SystemError?) = (false, nil)
        do { hasWorked = try writeNext() } catch { failure = error }
        // After a failed write, a compaction may free the pages that it needs.
        do { if !hasWorked { hasWorked = try compactNext() } } catch { failure = error }
        state.withLock { $0.failure = failure?.description }
        return hasWorked
    }

    /// The end of the file. It follows the data while they exceed a lowered limit.
    private func fileLimit(_ state: State) -> Int {
        state.claimedSpace <= state.byteLimit ? state.byteLimit : state.claimedSpace / 16 * 17
    }

    private func writeNext() throws(SystemError) -> Bool {
        // The newest comes first, because a compacted block fits into the pages that it has left.
        guard let segments = state.withLock({ $0.unwritten.last }) else { return false }
        let limit = state.withLock { $0.cautiousTicks > 0 ? self.limit($0) : fileLimit($0) }
        var bytes = segments[0].buffer
        for segment in segments.dropFirst() { bytes += segment.buffer }
        // Reads may still use the pages of former blocks.
        let used = drive.pages.usedBytes
        if used + PageMap.space(for: bytes.count) > limit, used > blocks.withLock({ $0.space }) { return false }
        let block: Block
        do {
            block = Block(segments: segments, extent: try drive.write(bytes, below: limit), byteCount: bytes.count)
        } catch {
            state.withLock { $0.cautiousTicks = 5 }
            throw error
        }
        var offset = 0
        for segment in segments {
            segment.wasWritten(to: block.extent, at: offset)
            offset += segment.byteCount
        }
        blocks.withLock { $0.add(block) }
        state.withLock { state in
            state.unwritten.removeAll { $0[0] === segments[0] }
            state.unwrittenSpace -= block.space
        }
        return true
    }

    private func compactNext() throws(SystemError) -> Bool {
        let now = state.withLock { state in
            if freeSpace(state) >= state.wantedSpace { state.wantedSpace = 0 }
            return state
        }
        guard now.unwritten.count <= Self.mostUnwritten + 1 else { return false }
        let isShort = now.wantedSpace > 0 || freeSpace(now) < min(limit(now) / 64, 16 * now.capacity) + now.capacity
        let group = blocks.withLock { blocks -> [Block] in
            let isSparse = now.unwritten.isEmpty && blocks.space > 2 * liveBytes
            if isShort || isSparse, case let group = blocks.nextToMerge(into: now.capacity), !group.isEmpty {
                return group
            }
            guard now.unwritten.isEmpty, drive.pages.endOffset > fileLimit(now) else { return [] }
            return blocks.next(beyond: fileLimit(now)).map { [$0] } ?? []
        }
        guard !group.isEmpty else {
            state.withLock { $0.wantedSpace = 0 }
            // Writers must not wait for dead bytes that no compaction can free.
            if isShort, blocks.withLock({ $0.hasUnreadable }) {
                throw SystemError("a segment cannot be compacted", code: EIO)
            }
            return false
        }
        merge(group)
        return true
    }

    /// Takes the needed records into memory, as one unwritten block.
    private func merge(_ group: [Block]) {
        var survivors: [Segment] = []
        var freedSpace = 0
        let bufferBytes = 2 * (group.map(\.space).max() ?? 0)
        drive.bufferBytes.add(bufferBytes, ordering: .relaxed)
        defer { drive.bufferBytes.subtract(bufferBytes, ordering: .relaxed) }
        for block in group {
            guard let bytes = try? drive.read(0..<(block.neededBytes > 0 ? block.byteCount : 0), of: block.extent)
            else {
                blocks.withLock { $0.noteUnreadable(block) }
                continue
            }
            for segment in block.segments { segment.compact(from: bytes) }
            survivors += block.segments.filter { $0.byteCount > 0 }
            blocks.withLock { $0.remove(block) }
            freedSpace += block.space
        }
        state.withLock { state in
            state.claimedSpace -= freedSpace
            if !survivors.isEmpty { state.enqueue(survivors) }
        }
    }
}
