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
    let descriptor: Int32
    private let waits: DiskWaits

    private static let mostNodes = 1000
    private static let greatestWrite = 256 << 10
    private static let greatestRead = 512 << 10

    /// Takes the first file that no running node has locked, so that nodes can share a folder.
    init(in folder: String, waits: DiskWaits = DiskWaits()) throws(SystemError) {
        self.waits = waits
        try Files.makeFolders(folder)
        Self.removeOrphans(in: folder)
        for number in 0..<Self.mostNodes {
            let path = "\(folder)/apus-\(number).tier"
            let file = unsafe open(path, O_RDWR | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0o600)
            guard file >= 0 else { throw SystemError(path) }
            if flock(file, LOCK_EX | LOCK_NB) == 0, ftruncate(file, 0) == 0 {
                (self.path, descriptor, isDirect) = (path, file, Self.bypassPageCache(file))
                return
            }
            let error = SystemError(path)
            close(file)
            guard error.code == EWOULDBLOCK else { throw error }
        }
        throw SystemError(folder, code: EBUSY)
    }

    deinit { close(descriptor) }

    /// Removes the files of crashed nodes.
    private static func removeOrphans(in folder: String) {
        try? Files.forEachName(in: folder) { name in
            guard let number = UInt(name.dropFirst(5).dropLast(5)), name == "apus-\(number).tier" else { return }
            let path = "\(folder)/\(name)"
            let file = unsafe open(path, O_RDWR | O_CLOEXEC | O_NOFOLLOW)
            guard file >= 0 else { return }
            if flock(file, LOCK_EX | LOCK_NB) == 0, Files.areSame(path, "/proc/self/fd/\(file)") { Files.remove(path) }
            close(file)
        }
    }

    /// Returns false if the file system has no direct I/O of single pages, as on a disk with larger sectors.
    private static func bypassPageCache(_ file: Int32) -> Bool {
        guard apus_bypass_page_cache(file) else { return false }
        let page = PageBuffer(byteCount: PageMap.pageByteCount)
        defer { extendLifetime(page) }
        unsafe page.base.initializeMemory(as: UInt8.self, repeating: 0, count: page.byteCount)
        let works = unsafe pwrite(file, page.base, page.byteCount, page.byteCount) == page.byteCount
        _ = ftruncate(file, 0)
        if !works { _ = fcntl(file, F_SETFL, 0) }
        return works
    }

    /// Frees the space when the process ends. The values stay readable until then.
    func unlink() {
        // The path may be that of another node by now, if an operator has removed the file.
        if Files.areSame(path, "/proc/self/fd/\(descriptor)") { Files.remove(path) }
    }

    func read(_ range: Range<Int>, appendingTo bytes: inout [UInt8]) throws(SystemError) {
        let pages = PageMap.wholePages(around: range)
        let buffer = PageBuffer(byteCount: min(pages.count, Self.greatestRead))
        for start in stride(from: pages.lowerBound, to: pages.upperBound, by: Self.greatestRead) {
            let count = min(buffer.byteCount, pages.upperBound - start)
            try transfer(count) { unsafe pread(descriptor, buffer.base + $0, count - $0, start + $0) }
            buffer.append(range.clamped(to: start..<start + count), to: &bytes)
        }
    }

    func write(_ bytes: Bytes, at offset: Int) throws(SystemError) {
        let pages = PageBuffer(byteCount: min(PageMap.space(for: bytes.count), Self.greatestWrite))
        defer { extendLifetime(pages) }
        let buffer = unsafe pages.base
        for start in stride(from: 0, to: bytes.count, by: Self.greatestWrite) {
            let part = bytes[start..<min(bytes.count, start + Self.greatestWrite)]
            let count = PageMap.pageCount(for: part.count) * PageMap.pageByteCount
            unsafe part.copy(to: buffer)
            unsafe (buffer + part.count).initializeMemory(as: UInt8.self, repeating: 0, count: count - part.count)
            try transfer(count) { unsafe pwrite(descriptor, buffer + $0, count - $0, offset + start + $0) }
        }
    }

    /// After a failure, the file only keeps its space.
    func truncate(to byteCount: Int) { _ = ftruncate(descriptor, byteCount) }

    /// Repeats `call` with the number of bytes that are done, until these are `count`.
    private func transfer(_ count: Int, _ call: (Int) -> Int) throws(SystemError) {
        var done = 0
        while done < count {
            let (result, code) = waits.during(.tier) { (call(done), errno) }
            guard result > 0 || result < 0 && code == EINTR else {
                throw SystemError(path, code: result == 0 ? ENODATA : code)
            }
            done += max(0, result)
        }
    }
}
