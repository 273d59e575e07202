// The room that a key needs on a node with cold values.

package import ApusProtocol

package struct ColdFootprint: Sendable {
    /// The memory that it needs in any case.
    package var residentBytes = 0
    /// The plain form of a value that can be packed, and can go to the disk.
    package var packableBytes = 0
    /// That of a value that can only go to the disk.
    package var largeBytes = 0

    package init() {}

    package mutating func add(_ other: ColdFootprint) {
        residentBytes += other.residentBytes
        packableBytes += other.packableBytes
        largeBytes += other.largeBytes
    }
}

extension Keyspace {
    /// - Parameter sample: gets the plain form if that can be packed.
    package func coldFootprint(of entry: Entry, sample: (Bytes) -> Void) -> ColdFootprint {
        var footprint = ColdFootprint()
        footprint.residentBytes = memoryUsage(of: entry)
        guard entry.canBecomeCold else { return footprint }
        footprint.residentBytes =
            max(entry.key.count, footprint.residentBytes - entry.valueBytes) + Freezer.bytesOnceOnDisk
        entry.withPlainForm { plain in
            guard plain.count <= Entry.greatestColdBytes else { return footprint.largeBytes = plain.count }
            footprint.packableBytes = plain.count
            sample(plain)
        }
        return footprint
    }
}

extension Entry {
    package var canBecomeCold: Bool { hasPlainForm && valueBytes >= Freezer.leastValueBytes }
}
