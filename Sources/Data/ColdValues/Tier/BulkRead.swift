// Reads the values of a walk. Neighbours share one read, and many reads are on their way at once.

internal import ApusKeyspace
internal import ApusProtocol
internal import ApusSystem
internal import Synchronization

struct BulkRead {
    private struct Run {
        let segment: Segment
        var indices: [Int]
        var range: Range<Int>

        var cost: Int { range.count + PageMap.pageByteCount }
    }

    /// Reading so many bytes between two records costs less than another read.
    private static let greatestGap = 8 << 10
    private static let windowBytes = 512 << 10

    private let values: [ColdValue]
    private let numbers: [UInt16]
    private var runs: [Run] = []

    /// All values must be on the disk.
    init(_ values: [ColdValue]) {
        let numbers = values.map { $0.body.word16(at: 0) }
        (self.values, self.numbers) = (values, numbers)
        for group in Dictionary(grouping: values.indices, by: { ObjectIdentifier(values[$0].holder) }).values {
            let indices = group.sorted { numbers[$0] < numbers[$1] }
            guard let segment = values[group[0]].holder as? Segment,
                let location = segment.locate(indices.map { numbers[$0] })
            else { preconditionFailure("a value has outlived its record") }
            for (index, record) in zip(indices, location.records) { add(index, at: record.range, of: segment) }
        }
    }

    private mutating func add(_ index: Int, at range: Range<Int>, of segment: Segment) {
        guard runs.last?.segment === segment, let former = runs.last?.range,
            range.lowerBound - former.upperBound <= Self.greatestGap,
            range.upperBound - former.lowerBound <= KernelReader.greatestRead
        else { return runs.append(Run(segment: segment, indices: [index], range: range)) }
        runs[runs.count - 1].indices.append(index)
        runs[runs.count - 1].range = former.lowerBound..<range.upperBound
    }

    func run(on drive: Drive, _ visit: (Int, [UInt8]?) -> Void) {
        let ended = Semaphore()
        var fetches: [Fetch?] = []
        var room = Self.windowBytes
        for (position, run) in runs.enumerated() {
            while fetches.count < runs.count, room > 0 {
                let next = runs[fetches.count]
                let fetch = Fetch(next.indices.map { numbers[$0] }, of: next.segment, byteCount: next.range.count)
                if drive.hasReaders { drive.begin(fetch, in: .walks) } else { fetch.run() }
                fetches.append(fetch)
                room -= next.cost
                drive.bufferBytes.add(next.cost, ordering: .relaxed)
            }
            fetches[position]?.whenEnded { ended.signal() }
            ended.wait()
            let contents = fetches[position].take()?.contents ?? []
            for (place, index) in run.indices.enumerated() {
                visit(
                    index,
                    contents.isEmpty ? run.segment.read(values[index].body) : run.segment.plainForm(of: contents[place])
                )
            }
            room += run.cost
            drive.bufferBytes.subtract(run.cost, ordering: .relaxed)
        }
    }
}
