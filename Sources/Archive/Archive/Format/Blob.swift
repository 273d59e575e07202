// The bytes of one object. They come from the kernel and not from the heap, so that an upload evicts no key.

package import ApusProtocol
internal import ApusSystem
internal import Glibc

/// Memory: owns its pages, which cost nothing until they are written. Thread: one at a time.
@safe
package final class Blob: @unchecked Sendable {
    /// No object is larger, packed or not.
    package static let byteLimit = 64 << 20

    let capacity: Int
    private let base: UnsafeMutableRawPointer
    private var count = 0

    init(capacity: Int = byteLimit) throws {
        self.capacity = max(1, capacity)
        let pages = unsafe mmap(
            nil,
            self.capacity,
            PROT_READ | PROT_WRITE,
            MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE,
            -1,
            0
        )
        guard let pages = unsafe pages, unsafe pages != MAP_FAILED else { throw SystemError("mmap") }
        unsafe base = pages
    }

    package convenience init(_ bytes: [UInt8]) throws {
        try self.init(capacity: bytes.count)
        append(bytes)
    }

    /// Returns nil if there is no such file. Reads at most `byteLimit` bytes.
    package static func reading(_ path: String) throws -> Blob? {
        let file = unsafe open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK)
        if file < 0, errno == ENOENT { return nil }
        guard file >= 0 else { throw SystemError("open \(path)") }
        defer { close(file) }
        let blob = try Blob(capacity: min(Files.size(path), byteLimit))
        while case let count = unsafe blob.fill({ unsafe read(file, $0, $1) }), count != 0 {
            guard count > 0 || errno == EINTR else { throw SystemError("read \(path)") }
        }
        return blob
    }

    deinit { unsafe munmap(base, capacity) }

    package var byteCount: Int { count }
    package var array: [UInt8] { withBytes { $0.array } }

    package func withBytes<Result>(_ body: (Bytes) throws -> Result) rethrows -> Result {
        defer { extendLifetime(self) }
        return try body(unsafe Bytes(base: base, count: count))
    }

    func append(_ bytes: [UInt8]) {
        precondition(bytes.count <= capacity - count, "a blob has no room")
        bytes.withBytes { unsafe $0.copy(to: base + count) }
        count += bytes.count
    }

    /// Lends the free room to `write`, which returns the number of bytes that it has added, or a negative one.
    @discardableResult
    func fill(_ write: (UnsafeMutableRawPointer, _ capacity: Int) -> Int) -> Int {
        let added = unsafe write(base + count, capacity - count)
        count += max(0, min(added, capacity - count))
        return added
    }
}
