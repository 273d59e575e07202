// Cold values that are collected in memory and then written together.
//
//     record    8   CRC-64 of the rest, mixed with the numbers of the segment and of the record
//               1   0 for a plain value, or the number of its dictionary from 1 on
//               …   the value
//
// The body of a value is only the number of its record. So a segment can drop dead records and move to other pages
// without a key, a database or a lock of a partition.

internal import ApusConfiguration
internal import ApusKeyspace
internal import ApusProtocol
internal import ApusSystem
internal import Glibc
internal import Synchronization

final class Segment: ColdHolder, @unchecked Sendable {
    /// The value of a record whose checksum is right.
    struct Content {
        fileprivate let bytes: [UInt8]
        fileprivate let dictionary: UInt8
    }

    /// The place of some records at one moment. It stays readable after a compaction.
    struct Location {
        let extent: Extent?
        /// The bytes of `range`, if there is no extent.
        fileprivate let bytes: [UInt8]
        let range: Range<Int>
        let records: [(number: UInt16, range: Range<Int>)]
    }

    private struct Record {
        let number: UInt16
        var references: UInt16 = 1
        /// 20 bits of `start`, and 12 of `snapshotReferences`.
        private var bits: UInt32

        init(number: UInt16, start: Int) { (self.number, bits) = (number, UInt32(start << 12)) }

        var start: Int {
            get { Int(bits >> 12) }
            set { bits = UInt32(newValue << 12 | snapshotReferences) }
        }
        /// A part of `references`.
        var snapshotReferences: Int {
            get { Int(bits & 0xFFF) }
            set { bits = UInt32(start << 12 | min(max(0, newValue), 0xFFF)) }
        }
        var isLive: Bool { Int(references) > snapshotReferences }
    }

    private struct Loading {
        weak var fetch: Fetch?
        /// The last client that has asked for it.
        let client: Int64
    }

    private struct State {
        /// Sorted by their numbers, and so by their starts.
        var records: [Record] = []
        var byteCount = 0
        var deadBytes = 0
        /// The records, while there is no extent.
        var buffer: [UInt8] = []
        var extent: Extent?
        /// The start of the segment in its extent or buffer.
        var offset = 0
        var dictionaries: [ColdHolder] = []
        var loadings: [UInt16: Loading] = [:]

        /// Nil if the record is dead.
        func index(of number: UInt16) -> Int? {
            var range = records.indices
            while range.count > 1 {
                let middle = range.lowerBound + range.count / 2
                range = records[middle].number <= number ? middle..<range.upperBound : range.lowerBound..<middle
            }
            return range.first { records[$0].number == number && records[$0].references > 0 }
        }

        /// Whether the records are sorted, and the bytes are either in the buffer or in the extent.
        var isConsistent: Bool {
            zip(records, records.dropFirst()).allSatisfy { $0.number < $1.number && $0.start < $1.start }
                && deadBytes
                    == records.indices.reduce(0) { $0 + (records[$1].references == 0 ? range(at: $1).count : 0) }
                && buffer.count == (extent == nil ? byteCount : 0)
        }

        func range(at index: Int) -> Range<Int> {
            offset + records[index].start..<offset + (index + 1 < records.count ? records[index + 1].start : byteCount)
        }
    }

    /// Each record starts before this byte.
    static let greatestCapacity = 1 << 20
    static let greatestValue = 17 << 20
    static let bytesPerRecord = MemoryLayout<Record>.stride
    static let headByteCount = 9

    private let salt: UInt64
    private let drive: Drive
    private let state = Mutex(State())

    init(number: Int, capacity: Int, on drive: Drive) {
        (salt, self.drive) = (UInt64(number) << 16, drive)
        super.init(isOnDisk: true, tally: drive.tally)
        state.withLock { $0.buffer.reserveCapacity(capacity) }
    }

    var byteCount: Int { state.withLock { $0.byteCount } }
    /// The bytes that keys or snapshots need.
    var neededBytes: Int { state.withLock { $0.byteCount - $0.deadBytes } }
    var buffer: [UInt8] { state.withLock { $0.buffer } }

    // MARK: Writing

    /// Returns the body of the value, and whether the numbers of records or dictionaries are used up.
    func append(_ value: Bytes, packedWith dictionary: ColdHolder?) -> (body: [UInt8], isFull: Bool) {
        state.withLock { state in
            let start = state.byteCount
            assert(state.extent == nil && state.buffer.count == start, "a written segment takes no value")
            let number = UInt16(state.records.count)
            state.buffer.reserveCapacity(start + Self.headByteCount + value.count)
            assert(state.records.last?.number ?? 0 <= number, "a compacted segment takes no value")
            if let dictionary, !state.dictionaries.contains(where: { $0 === dictionary }) {
                state.dictionaries.append(dictionary)
            }
            state.buffer += repeatElement(0, count: 8)
            state.buffer.append(UInt8(state.dictionaries.firstIndex { $0 === dictionary }.map { $0 + 1 } ?? 0))
            state.buffer.append(value)
            let sum = state.buffer.withBytes { checksum(of: $0[start..<$0.count], number) }
            for byte in 0..<8 { state.buffer[start + byte] = UInt8(truncatingIfNeeded: sum >> (8 * byte)) }
            state.byteCount = state.buffer.count
            state.records.append(Record(number: number, start: start))
            drive.liveBytes.add(state.byteCount - start, ordering: .relaxed)
            return ([UInt8(number & 0xFF), UInt8(number >> 8)], number == .max || state.dictionaries.count == 255)
        }
    }

    private func checksum(of record: Bytes, _ number: UInt16) -> UInt64 {
        CRC64.checksum(of: record[8..<record.count]) ^ salt ^ UInt64(number)
    }

    /// Thread: the tier's writer.
    func wasWritten(to extent: Extent, at offset: Int) {
        state.withLock { state in
            assert(state.extent == nil && state.isConsistent)
            (state.extent, state.offset, state.buffer) = (extent, offset, [])
            // The copy has no spare capacity.
            state.records = state.records.map(\.self)
        }
    }

    /// Takes the needed records from the bytes of its extent, and lets go of that. Thread: the tier's writer.
    func compact(from bytes: [UInt8]) {
        state.withLock { state in
            assert(state.extent != nil)
            if state.deadBytes == 0, state.byteCount == bytes.count {
                state.buffer = bytes
            } else {
                var records: [Record] = []
                state.buffer.reserveCapacity(state.byteCount - state.deadBytes)
                for (index, var record) in state.records.enumerated() where record.references > 0 {
                    record.start = state.buffer.count
                    records.append(record)
                    let range = state.range(at: index)
                    state.buffer += bytes[range]
                }
                state.records = records
            }
            (state.byteCount, state.deadBytes, state.extent, state.offset) = (state.buffer.count, 0, nil, 0)
        }
    }

    // MARK: References

    override func addReferences(_ change: Int, to body: Bytes) {
        changeRecord(body) { $0.references = UInt16(Int($0.references) + change) }
    }

    override func noteSnapshotReferences(_ change: Int, to body: Bytes) {
        changeRecord(body) { $0.snapshotReferences += change }
    }

    private func changeRecord(_ body: Bytes, _ change: (inout Record) -> Void) {
        state.withLock { state in
            guard let index = state.index(of: body.word16(at: 0)) else {
                preconditionFailure("a value has outlived its record")
            }
            let (wasLive, count) = (state.records[index].isLive, state.range(at: index).count)
            change(&state.records[index])
            if state.records[index].isLive != wasLive {
                drive.liveBytes.add(wasLive ? -count : count, ordering: .relaxed)
            }
            if state.records[index].references == 0 { state.deadBytes += count }
        }
    }

    // MARK: Reading

    override func read(_ body: Bytes) -> [UInt8]? {
        let number = body.word16(at: 0)
        let (fetch, isWritten) = state.withLock { ($0.loadings[number]?.fetch, $0.extent != nil) }
        if let content = fetch?.contents.first { return plainForm(of: content) }
        if isWritten { drive.count { $0.blockingReadCount += 1 } }
        return drive.orEnd { () throws(SystemError) in try load([number])[0] }.flatMap(plainForm)
    }

    override func read(_ values: [ColdValue], _ visit: (Int, [UInt8]?) -> Void) {
        BulkRead(values).run(on: drive, visit)
    }

    /// Returns nil if a record is dead. The numbers must ascend.
    func locate(_ numbers: [UInt16]) -> Location? {
        state.withLock { state in
            var records: [(number: UInt16, range: Range<Int>)] = []
            for number in numbers {
                guard let index = state.index(of: number) else { return nil }
                records.append((number, state.range(at: index)))
            }
            let range = records[0].range.lowerBound..<records[records.count - 1].range.upperBound
            let bytes = state.extent == nil ? Array(state.buffer[range]) : []
            return Location(extent: state.extent, bytes: bytes, range: range, records: records)
        }
    }

    /// Returns nothing if a record is dead.
    func load(_ numbers: [UInt16]) throws(SystemError) -> [Content] {
        guard let location = locate(numbers) else { return [] }
        guard let extent = location.extent else { return try contents(of: location.bytes, from: location) }
        return try contents(of: drive.read(location.range, of: extent), from: location)
    }

    func contents(of bytes: consuming [UInt8], from location: Location) throws(SystemError) -> [Content] {
        var contents: [Content] = []
        for (number, range) in location.records {
            let start = range.lowerBound - location.range.lowerBound
            // A single record may be large, and needs no second buffer.
            var record =
                location.records.count == 1 ? exchange(&bytes, with: []) : Array(bytes[start..<start + range.count])
            guard record.withBytes({ $0.word64(at: 0) == checksum(of: $0, number) }) else {
                throw drive.noted(SystemError("a value has a wrong checksum", code: EIO))
            }
            let dictionary = record[8]
            record.removeFirst(Self.headByteCount)
            contents.append(Content(bytes: record, dictionary: dictionary))
        }
        return contents
    }

    func plainForm(of content: Content) -> [UInt8]? {
        guard content.dictionary > 0 else { return content.bytes }
        let dictionary = state.withLock { $0.dictionaries[Int(content.dictionary) - 1] }
        return content.bytes.withBytes { dictionary.read($0) }
    }

    // MARK: Fetching

    override func fetch(_ body: Bytes, for client: Int64, isAhead: Bool) -> (any ColdFetch)? {
        let number = body.word16(at: 0)
        let (loading, isWritten) = state.withLock { ($0.loadings[number], $0.extent != nil) }
        let known = loading?.fetch
        if let known, known.isTaken || loading?.client == client { return known }
        let isBuffered = !isWritten && !drive.settings.freezesAtOnce
        if isBuffered, let known { return known }
        let fetch = state.withLock { state in
            let byteCount = state.index(of: number).map { state.range(at: $0).count } ?? 0
            let fetch = known ?? Fetch([number], of: self, byteCount: byteCount)
            state.loadings[number] = Loading(fetch: fetch, client: client)
            return fetch
        }
        // The writer may free the buffer before the command has thawed its values.
        if isBuffered, let location = locate([number]), location.extent == nil, fetch.take() {
            fetch.end(with: location.bytes, from: location)
            return fetch
        }
        if known == nil { drive.count { $0.fetchCount += 1 } }
        drive.begin(fetch, in: .client(client, isAhead: isAhead))
        return fetch
    }

    func fetchWasReleased(_ number: UInt16) {
        // Another fetch may have begun. It is returned, because its release would need the lock.
        let successor = state.withLock { state in
            let successor = state.loadings[number]?.fetch
            if successor == nil { state.loadings[number] = nil }
            if state.loadings.isEmpty { state.loadings = [:] }
            return successor
        }
        extendLifetime(successor)
    }
}
