// Memory with the alignment that direct I/O needs.

internal import ApusProtocol

/// Memory: owns its bytes. Thread: one at a time.
@safe
final class PageBuffer {
    let base: UnsafeMutableRawPointer
    let byteCount: Int

    init(byteCount: Int) {
        unsafe base = .allocate(byteCount: byteCount, alignment: PageMap.pageByteCount)
        self.byteCount = byteCount
    }

    deinit { unsafe base.deallocate() }

    var address: UInt { unsafe UInt(bitPattern: base) }

    /// Copies a range of the file. The buffer must have the whole pages around it.
    func append(_ place: Range<Int>, to bytes: inout [UInt8]) {
        let start = place.lowerBound % PageMap.pageByteCount
        precondition(start + place.count <= byteCount)
        bytes.append(unsafe Bytes(base: base + start, count: place.count))
    }
}
