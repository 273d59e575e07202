// Temporary memory for the nodes of lists and streams, which a snapshot converts and compresses one after the other.

/// Lends `byteCount` bytes with any content to `body`.
///
/// `withUnsafeTemporaryAllocation` uses the heap above 1 KiB, where the allocator has no cache and takes a lock. This
/// function uses the stack up to a little more than the default size of a node, which is 8 KiB.
@unsafe @inlinable
public func withScratch<Result: ~Copyable, Failure>(
    byteCount: Int,
    _ body: (UnsafeMutableRawPointer) throws(Failure) -> Result
) throws(Failure) -> Result {
    if byteCount > 1024, byteCount <= MemoryLayout<NodeScratch>.size { return try unsafe withNodeScratch(body) }
    // In the library of Swift 6.2, which `./test arm64` uses, this function cannot pass a typed error on.
    let outcome = unsafe withUnsafeTemporaryAllocation(byteCount: max(1, byteCount), alignment: 1) { buffer in
        Swift.Result { () throws(Failure) -> Result in try unsafe body(buffer.baseAddress.unsafelyUnwrapped) }
    }
    return try outcome.get()
}

@usableFromInline typealias NodeScratch = InlineArray<9216, UInt8>

/// Is not inlined, so that only its own frame is large.
@unsafe @inlinable @inline(never)
func withNodeScratch<Result: ~Copyable, Failure>(_ body: (UnsafeMutableRawPointer) throws(Failure) -> Result)
    throws(Failure) -> Result
{
    // Clearing the bytes would take a twentieth of the time to save a node.
    var room = NodeScratch { unsafe $0.withUnsafeMutableBufferPointer { bytes, count in count = bytes.count } }
    return try unsafe withUnsafeMutablePointer(to: &room) { (start) throws(Failure) in try unsafe body(start) }
}
