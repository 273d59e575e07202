// The samples of a series, in chunks. A copy shares the chunks, so a write after it copies only one.

internal import ApusKeyspace
internal import ApusProtocol

struct Samples {
    private(set) var chunks: [SampleChunk] = []
    private(set) var count = 0
    /// That of all chunks but the last.
    private var closedByteCount = 0
    /// These apply to new chunks.
    var chunkByteCount: Int
    let isCompressed: Bool

    init(chunkByteCount: Int, isCompressed: Bool) {
        self.chunkByteCount = chunkByteCount
        self.isCompressed = isCompressed
    }

    var last: Sample? { chunks.isEmpty ? nil : chunks[chunks.count - 1].last }
    var usedBytes: Int {
        closedByteCount + chunks.usedBytes + (chunks.isEmpty ? 0 : chunks[chunks.count - 1].words.usedBytes)
    }

    /// The chunks that may have samples of these times.
    private func indices(of times: ClosedRange<Int>) -> Range<Int> {
        let start = chunks.indices.partitioningIndex { chunks[$0].last.time >= times.lowerBound }
        return start..<(start..<chunks.count).partitioningIndex { chunks[$0].first.time > times.upperBound }
    }

    // MARK: Reading

    /// The number of samples that are decoded to find those of these times.
    func work(for times: ClosedRange<Int>) -> Int { chunks[indices(of: times)].reduce(0) { $0 + $1.count } }

    /// Visits samples until `body` returns false.
    @inline(__always)
    func forEach(in times: ClosedRange<Int>, _ body: (Sample) -> Bool) {
        for index in indices(of: times) {
            guard chunks[index].forEach({ $0.time < times.lowerBound || $0.time <= times.upperBound && body($0) })
            else { return }
        }
    }

    func forEachReversed(in times: ClosedRange<Int>, _ body: (Sample) -> Bool) {
        for index in indices(of: times).reversed() {
            for sample in chunks[index].samples.reversed() where times.contains(sample.time) {
                guard body(sample) else { return }
            }
        }
    }

    /// Returns the first or the last sample of these times that passes a test.
    func find(in times: ClosedRange<Int>, isLast: Bool = false, where isWanted: (Sample) -> Bool = { _ in true })
        -> Sample?
    {
        if let last, isLast ? times.contains(last.time) : times.lowerBound == last.time, isWanted(last) { return last }
        var found: Sample?
        func test(_ sample: Sample) -> Bool {
            if isWanted(sample) { found = sample }
            return found == nil
        }
        if isLast { forEachReversed(in: times, test) } else { forEach(in: times, test) }
        return found
    }

    func count(in times: ClosedRange<Int>) -> Int {
        chunks[indices(of: times)].reduce(0) { sum, chunk in
            let isInside = times.contains(chunk.first.time) && times.contains(chunk.last.time)
            return sum + (isInside ? chunk.count : chunk.samples.count { times.contains($0.time) })
        }
    }

    // MARK: Changing

    /// The sample must be later than all others.
    ///
    /// - Parameter beginsChunk: nil to begin one if the last is full.
    @inline(__always)
    mutating func append(_ sample: Sample, beginsChunk: Bool? = nil) {
        if !chunks.isEmpty, !(beginsChunk ?? chunks[chunks.count - 1].isFull(at: chunkByteCount)) {
            chunks[chunks.count - 1].append(sample)
        } else {
            beginChunk(with: sample)
        }
        count += 1
    }

    @inline(never)
    private mutating func beginChunk(with sample: Sample) {
        if !chunks.isEmpty {
            chunks[chunks.count - 1].fit()
            closedByteCount += Self.byteCount(of: chunks.suffix(1))
        }
        chunks.append(SampleChunk(sample, isCompressed: isCompressed))
    }

    /// Replaces the samples of some times by others of these times, which must ascend.
    mutating func replace(_ times: ClosedRange<Int>, by new: [Sample]) {
        if times.lowerBound > last?.time ?? -1 { return new.forEach { append($0) } }
        if times.lowerBound == last?.time, new.count == 1, new[0].time == times.lowerBound {
            return chunks[chunks.count - 1].replaceLast(by: new[0])
        }
        var range = indices(of: times)
        if range.isEmpty, new.isEmpty { return }
        if range.isEmpty, new.count == 1, fillGap(before: range.lowerBound, with: new[0]) { return }
        // Samples between two chunks join the later one.
        if range.isEmpty { range = range.lowerBound..<range.lowerBound + 1 }
        let head = chunks[range.lowerBound].samples
        let tail = range.count == 1 ? head : chunks[range.upperBound - 1].samples
        let earlier = Array(head.prefix { $0.time < times.lowerBound })
        let later = new + tail.drop { $0.time <= times.upperBound }
        // A wide gap that is being filled from its end gets to lie between two chunks.
        if !new.isEmpty, later.count > Self.shortLength, let before = earlier.last,
            later[0].time - before.time > later[Self.shortLength].time - later[0].time
        {
            return replaceChunks(range, by: encoded(earlier, chunkLength: nil) + encoded(later, chunkLength: nil))
        }
        let all = earlier + later
        var rebuilt = encoded(all, chunkLength: nil)
        // Equal halves leave room for further late samples.
        if rebuilt.count > 1 { rebuilt = encoded(all, chunkLength: (all.count - 1) / rebuilt.count + 1) }
        replaceChunks(range, by: rebuilt)
    }

    /// A chunk of so many samples is quickly encoded again.
    private static var shortLength: Int { 24 }

    /// Adds a sample just before a chunk, as when samples arrive newest first. Only a short chunk is encoded again for it.
    /// Returns false if the gap has too little room to be worth a chunk of its own.
    private mutating func fillGap(before index: Int, with sample: Sample) -> Bool {
        var chunk = SampleChunk(sample, isCompressed: isCompressed)
        if chunks[index].count < Self.shortLength, !chunks[index].isFull(at: chunkByteCount) {
            chunk.append(contentsOf: chunks[index])
            replaceChunks(index..<index + 1, by: [chunk])
            return true
        }
        let room = index == 0 ? .max : sample.time - chunks[index - 1].last.time
        guard room / Self.shortLength >= chunks[index].first.time - sample.time else { return false }
        joinChunks(from: index)
        replaceChunks(index..<index, by: [chunk])
        return true
    }

    /// Joins chunks of about equal length, like the carries of a binary counter. So a sample is encoded only a few times.
    private mutating func joinChunks(from index: Int) {
        while index + 1 < chunks.count, 2 * chunks[index].count > chunks[index + 1].count,
            chunks[index].bitCount + chunks[index + 1].bitCount <= 8 * chunkByteCount
        {
            var joined = chunks[index]
            joined.append(contentsOf: chunks[index + 1])
            joined.fit()
            replaceChunks(index..<index + 2, by: [joined])
        }
    }

    private func encoded(_ samples: [Sample], chunkLength: Int?) -> [SampleChunk] {
        var part = Samples(chunkByteCount: chunkByteCount, isCompressed: isCompressed)
        for (index, sample) in samples.enumerated() {
            part.append(sample, beginsChunk: chunkLength.map(index.isMultiple))
        }
        if !part.chunks.isEmpty { part.chunks[part.chunks.count - 1].fit() }
        return part.chunks
    }

    /// Removes the chunks that end before a time.
    @inline(__always)
    mutating func trim(before time: Int) {
        guard !chunks.isEmpty, chunks[0].last.time < time else { return }
        replaceChunks(0..<indices(of: time...Int.max).lowerBound, by: [])
    }

    private mutating func replaceChunks(_ range: Range<Int>, by new: [SampleChunk]) {
        count += new.reduce(0) { $0 + $1.count } - chunks[range].reduce(0) { $0 + $1.count }
        closedByteCount +=
            Self.byteCount(of: chunks.suffix(1)) + Self.byteCount(of: new[...]) - Self.byteCount(of: chunks[range])
        chunks.replaceSubrange(range, with: new)
        closedByteCount -= Self.byteCount(of: chunks.suffix(1))
    }

    private static func byteCount(of chunks: ArraySlice<SampleChunk>) -> Int {
        chunks.reduce(0) { $0 + $1.words.usedBytes }
    }

    mutating func freeSlice(budget: inout Int) -> Bool {
        while budget > 0, chunks.popLast() != nil { budget -= 1 }
        return chunks.isEmpty
    }

    func checkInvariants() {
        let times = chunks.flatMap(\.samples).map(\.time)
        precondition(
            times.count == count && zip(times, times.dropFirst()).allSatisfy(<),
            "the samples are out of order"
        )
        precondition(closedByteCount == Self.byteCount(of: chunks.dropLast()), "the chunks are miscounted")
    }
}
