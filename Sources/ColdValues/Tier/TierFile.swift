// The scratch file of the tier. It is never synced, and each start begins with an empty one.

package import ApusProtocol
package import ApusSystem
internal import CApusSystem
internal import Glibc

/// The space in which a tier keeps its pages. Thread: any.
package protocol TierDisk: Sendable {
    func read(_ range: Range<Int>, appendingTo bytes: inout [UInt8]) throws(SystemError)
    /// `offset` is the start of a page. The rest of the last page may be overwritten.
    func write(_ bytes: Bytes, at offset: Int) throws(SystemError)
    func truncate(to byteCount: Int)
}

/// Memory: owns its descriptor.
final class TierFile: TierDisk {
    let path: String
    /// Whether the file bypasses the page cache, which would count towards the memory of a container.
    let isDirect: Bool
    private let file: Int32

    private static let mostNodes = 1000
    private static let greatestWrite = 256 << 10

    /// Takes the first file that no running node has locked, so that nodes can share a folder.
    init(in folder: String) throws(SystemError) {
        try Files.makeFolders(folder)
        for number in 0..<Self.mostNodes {
            let path = "\(folder)/apus-\(number).tier"
            let file = unsafe open(path, O_RDWR | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0o600)
            guard file >= 0 else { throw SystemError(path) }
            if flock(file, LOCK_EX | LOCK_NB) == 0, ftruncate(file, 0) == 0 {
                (self.path, self.file, isDirect) = (path, file, apus_bypass_page_cache(file))
                return
            }
            let error = SystemError(path)
            close(file)
            guard error.code == EWOULDBLOCK else { throw error }
        }
        throw SystemError(folder, code: EBUSY)
    }

    deinit { close(file) }

    /// Frees the space when the process ends. The values stay readable until then.
    func unlink() {
        // The path may be that of another node by now, if an operator has removed the file.
        if Files.areSame(path, "/proc/self/fd/\(file)") { Files.remove(path) }
    }

    func read(_ range: Range<Int>, appendingTo bytes: inout [UInt8]) throws(SystemError) {
        let start = range.lowerBound / PageMap.pageByteCount * PageMap.pageByteCount
        let count = PageMap.pageCount(for: range.upperBound - start) * PageMap.pageByteCount
        let buffer = UnsafeMutableRawPointer.allocate(byteCount: count, alignment: PageMap.pageByteCount)
        defer { unsafe buffer.deallocate() }
        try transfer(count) { unsafe pread(file, buffer + $0, count - $0, start + $0) }
        bytes.append(unsafe Bytes(base: buffer + (range.lowerBound - start), count: range.count))
    }

    func write(_ bytes: Bytes, at offset: Int) throws(SystemError) {
        let buffer = UnsafeMutableRawPointer.allocate(byteCount: Self.greatestWrite, alignment: PageMap.pageByteCount)
        defer { unsafe buffer.deallocate() }
        for start in stride(from: 0, to: bytes.count, by: Self.greatestWrite) {
            let part = bytes[start..<min(bytes.count, start + Self.greatestWrite)]
            let count = PageMap.pageCount(for: part.count) * PageMap.pageByteCount
            unsafe part.copy(to: buffer)
            unsafe (buffer + part.count).initializeMemory(as: UInt8.self, repeating: 0, count: count - part.count)
            try transfer(count) { unsafe pwrite(file, buffer + $0, count - $0, offset + start + $0) }
        }
    }

    /// After a failure, the file only keeps its space.
    func truncate(to byteCount: Int) { _ = ftruncate(file, byteCount) }

    /// Repeats `call` with the number of bytes that are done, until these are `count`.
    private func transfer(_ count: Int, _ call: (Int) -> Int) throws(SystemError) {
        var done = 0
        while done < count {
            let result = call(done)
            guard result > 0 || result < 0 && errno == EINTR else {
                throw SystemError(path, code: result == 0 ? ENODATA : errno)
            }
            done += max(0, result)
        }
    }
}
