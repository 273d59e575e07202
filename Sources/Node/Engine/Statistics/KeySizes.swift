// Histograms of the sizes of values, for INFO keysizes.

public import ApusKeyspace
internal import Synchronization

/// The numbers of values by database, type and size.
public struct KeySizes: Sendable {
    /// The sizes from a power of two to just below the next one, or the size 0.
    public typealias Bin = (leastSize: Int, count: Int)

    fileprivate struct Subject: Hashable {
        let database: Int
        let type: ValueType
    }

    /// The counts by the least size of their bin. Estimated counts have fractions.
    fileprivate var counts: [Subject: [Int: Double]] = [:]

    /// In ascending order of databases, types and sizes.
    public var histograms: [(database: Int, type: ValueType, bins: [Bin])] {
        let sorted = counts.sorted { ($0.key.database, $0.key.type.rawValue) < ($1.key.database, $1.key.type.rawValue) }
        return sorted.map { subject, bins in
            let rounded: [Bin] = bins.sorted { $0.key < $1.key }.map { ($0.key, Int($0.value.rounded())) }
            return (subject.database, subject.type, rounded)
        }
    }
}

/// The sizes that were last measured in each partition.
///
/// Thread: any.
public final class KeySizeBoard: Sendable {
    /// The number of keys that one measurement examines in all partitions together.
    private static let sampleCount = 16_384
    /// Each database of a partition gets at least this share.
    private static let leastSampleCount = 32

    private let partitions = Mutex<[Int: KeySizes]>([:])

    public var total: KeySizes {
        partitions.withLock { partitions in
            partitions.values.reduce(into: KeySizes()) { sum, sizes in
                sum.counts.merge(sizes.counts) { $0.merging($1, uniquingKeysWith: +) }
            }
        }
    }

    /// Measures a locked partition.
    func measure(_ keyspace: Keyspace, partition: Int, of partitionCount: Int) {
        var sizes = KeySizes()
        let databases = keyspace.usedDatabases.filter { keyspace.count(in: $0) > 0 }
        for database in databases {
            let limit = max(Self.leastSampleCount, Self.sampleCount / partitionCount / databases.count)
            keyspace.sampleSizes(in: database, limit: limit) { type, size, weight in
                let leastSize = size == 0 ? 0 : 1 << (Int.bitWidth - 1 - size.leadingZeroBitCount)
                sizes.counts[KeySizes.Subject(database: database, type: type), default: [:]][leastSize, default: 0] +=
                    weight
            }
        }
        partitions.withLock { [sizes] in $0[partition] = sizes }
    }
}
