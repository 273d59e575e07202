// A buffer for received bytes that were not parsed yet.

internal import CApusSystem

/// Received bytes that were not consumed yet, in one block that grows with the data.
///
/// Memory: owns its block, and frees it when the last byte is consumed. Borrowed bytes are valid until the next change.
/// Invariant: if there is a block, `margin ≤ start ≤ end ≤ capacity`, and bytes `start ..< end` are initialized.
/// Thread: one at a time.
@safe
public final class InputBuffer {
    /// The number of unused bytes at the start of the block, where a new owner can write its header.
    public static var margin: Int { 16 }

    private var base: UnsafeMutableRawPointer?
    private var capacity = 0
    private var start = 0
    private var end = 0
    /// Keeps the block readable after it was given away.
    private var keeper: AnyObject?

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
        if start == end { return release() }
        if keeper != nil { move(toBlockOf: Self.margin + self.count) }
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
        let needed = Self.margin + self.count + count
        if keeper == nil, needed <= capacity, let base = unsafe base {
            unsafe (base + Self.margin).copyMemory(from: base + start, byteCount: self.count)
            (start, end) = (Self.margin, Self.margin + self.count)
        } else if start != Self.margin || !resizeInPlace(to: needed) {
            // A new block has at least twice the capacity, so that small appends do not cause a copy each.
            move(toBlockOf: max(capacity * 2, needed, 1024))
        }
    }

    /// Removes all bytes and frees the block.
    public func release() {
        if keeper == nil, let base = unsafe base { unsafe apus_free(base, capacity) }
        unsafe base = nil
        (capacity, start, end, keeper) = (0, 0, 0, nil)
    }

    /// Returns the position of `part` in the block, or nil if it is not among the unconsumed bytes.
    public func offset(of part: Bytes) -> Int? {
        let offset = unsafe Int(bitPattern: part.base) &- Int(bitPattern: base)
        return offset >= start && offset <= end - part.count ? offset : nil
    }

    /// Shrinks the block to the size class of `byteCount`, and makes the caller its owner. Returns nil if the bytes do
    /// not fit into that, or if the block was already given away.
    ///
    /// - Parameter keeper: must keep the bytes valid and unchanged for as long as it exists. The buffer drops it at its
    ///   next change.
    public func giveBlockAway(ofByteCount byteCount: Int, keptBy keeper: AnyObject) -> UnsafeMutableRawPointer? {
        guard end <= apus_size_class(byteCount), resizeInPlace(to: max(end, byteCount)) else { return nil }
        (self.keeper, capacity) = (keeper, end)
        return unsafe base
    }

    private func resizeInPlace(to byteCount: Int) -> Bool {
        guard keeper == nil, let base = unsafe base, unsafe apus_resize_in_place(base, byteCount) else { return false }
        capacity = byteCount
        return true
    }

    private func move(toBlockOf byteCount: Int) {
        let (block, kept) = unsafe (apus_allocate(byteCount).unsafelyUnwrapped, count)
        unsafe bytes.copy(to: block + Self.margin)
        release()
        unsafe base = block
        (capacity, start, end) = (byteCount, Self.margin, Self.margin + kept)
    }
}
