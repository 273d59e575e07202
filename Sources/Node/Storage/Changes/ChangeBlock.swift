// The memory of the change log.

package import ApusProtocol
internal import CApusSystem

/// A part of the log. Readers may keep it while they send it.
///
/// Memory: owns its bytes. Thread: the log's lock guards `count` and all bytes after it. The bytes before it do not change.
@safe
package final class ChangeBlock: @unchecked Sendable {
    /// The offset of its first byte.
    package let start: Int64
    package let capacity: Int
    private let base: UnsafeMutableRawPointer
    private(set) var count = 0

    init(at start: Int64, byteCount: Int) {
        self.start = start
        // The whole block of the allocator, so that its memory is counted exactly.
        capacity = apus_size_class(byteCount)
        unsafe base = apus_allocate(capacity).unsafelyUnwrapped
    }

    deinit { unsafe apus_free(base, capacity) }

    var end: Int64 { start + Int64(count) }

    /// The bytes in `range`, which must be complete. They are valid as long as the block.
    package func bytes(_ range: Range<Int>) -> Bytes { unsafe Bytes(base: base + range.lowerBound, count: range.count) }

    func append(_ bytes: Bytes) {
        precondition(bytes.count <= capacity - count, "a block of the change log has no room")
        unsafe (base + count).copyMemory(from: bytes.base, byteCount: bytes.count)
        count += bytes.count
    }
}
