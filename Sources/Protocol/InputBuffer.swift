// A buffer for received bytes that were not parsed yet.

internal import CApusSystem

/// Received bytes that were not consumed yet, in one block that grows with the data.
///
/// Memory: owns its block, and frees it when the last byte is consumed. Borrowed bytes are valid until the next change.
/// Invariant: `0 ≤ start ≤ end ≤ capacity`; bytes `start ..< end` are initialized. Thread: one at a time.
@safe
public final class InputBuffer {
    private var base: UnsafeMutableRawPointer?
    private var capacity = 0
    private var start = 0
    private var end = 0

    public init() {}

    deinit { release() }

    public var count: Int { end - start }
    public var isEmpty: Bool { start == end }
    /// The size of the allocated block.
    public var allocatedByteCount: Int { capacity }

    /// The bytes that were not consumed yet.
    public var bytes: Bytes {
        guard let base = unsafe base else { return unsafe Bytes(base: UnsafeRawPointer(bitPattern: 8)!, count: 0) }
        return unsafe Bytes(base: base + start, count: end - start)
    }

    /// Removes the first `count` bytes. Frees the block if none are left.
    public func consume(_ count: Int) {
        precondition(count >= 0 && count <= end - start, "more bytes are consumed than the buffer contains")
        start += count
        if start == end { release() }
    }

    public func append(_ bytes: Bytes) {
        guard !bytes.isEmpty else { return }
        reserve(bytes.count)
        unsafe base.unsafelyUnwrapped.advanced(by: end).copyMemory(from: bytes.base, byteCount: bytes.count)
        end += bytes.count
    }

    /// Lets the closure `fill` append at most `limit` bytes. Returns the closure's result: the number of bytes written,
    /// or a negative number for an error.
    public func fill(atMost limit: Int, _ fill: (UnsafeMutableRawPointer, Int) -> Int) -> Int {
        reserve(limit)
        let written = unsafe fill(base.unsafelyUnwrapped + end, limit)
        precondition(written <= limit, "more bytes were written than the limit allows")
        end += max(0, written)
        if start == end { release() }
        return written
    }

    /// Reserves capacity for `count` more bytes. Moves the unconsumed bytes to the front, or to a larger block, if
    /// necessary.
    public func reserve(_ count: Int) {
        if end + count <= capacity { return }
        let kept = end - start
        // A new block has at least twice the capacity, so that small appends do not cause a copy each.
        let wanted = kept + count <= capacity ? capacity : max(capacity * 2, kept + count, 1024)
        if wanted > capacity {
            let larger = unsafe apus_allocate(wanted).unsafelyUnwrapped
            if let base = unsafe base { unsafe larger.copyMemory(from: base + start, byteCount: kept) }
            release()
            unsafe base = larger
            capacity = wanted
        } else {
            unsafe base.unsafelyUnwrapped.copyMemory(from: base.unsafelyUnwrapped + start, byteCount: kept)
        }
        (start, end) = (0, kept)
    }

    /// Removes all bytes and frees the block.
    public func release() {
        if let base = unsafe base { unsafe apus_free(base, capacity) }
        unsafe base = nil
        (capacity, start, end) = (0, 0, 0)
    }
}
