// File system operations, such as reading and replacing whole files, syncing folders, and looking up paths and sizes.

package import ApusProtocol
internal import CApusSystem
internal import Glibc

package enum Files {
    /// Returns the bytes of a file. If it cannot be read, returns nil and sets errno.
    package static func read(_ path: String) -> [UInt8]? {
        let file = unsafe open(path, O_RDONLY | O_CLOEXEC)
        guard file >= 0 else { return nil }
        defer { close(file) }
        return readAll(file)
    }

    package static func readAll(_ file: Int32) -> [UInt8]? {
        let capacity = 64 * 1024
        return unsafe withScratch(byteCount: capacity) { chunk in
            var bytes: [UInt8] = []
            while true {
                let count = unsafe Glibc.read(file, chunk, capacity)
                if count == 0 { return bytes }
                if count < 0 {
                    if errno == EINTR { continue }
                    return nil
                }
                unsafe bytes += UnsafeRawBufferPointer(start: chunk, count: count)
            }
        }
    }

    /// Replaces the file at `path` by one with `bytes`. Readers find either the old file or the new one. With
    /// `syncing`, this is also true after a crash, because the file and its directory are synced.
    ///
    /// - Parameter mode: the permissions if there is no old file.
    package static func replace(
        _ path: String,
        with bytes: [UInt8],
        syncing: Bool = true,
        mode: UInt32 = 0o644
    ) throws(SystemError) {
        let temporary = "\(path).tmp-\(getpid())-\(Clock.monotonicNanoseconds())"
        let file = unsafe open(temporary, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, mode)
        guard file >= 0 else { throw SystemError("open \(temporary)") }
        var isOpen = true
        defer { if isOpen { close(file) } }
        do throws(SystemError) {
            // The file may contain passwords, so the new file gets the permissions of the old one.
            var old = stat()
            if unsafe stat(path, &old) == 0 { fchmod(file, old.st_mode & 0o777) }
            try bytes.withBytes { (bytes) throws(SystemError) in try write(bytes, to: file) }
            if syncing, fsync(file) != 0 { throw SystemError("fsync \(temporary)") }
            isOpen = false
            guard close(file) == 0 else { throw SystemError("close \(temporary)") }
            guard unsafe rename(temporary, path) == 0 else { throw SystemError("rename \(temporary)") }
        } catch {
            unsafe unlink(temporary)
            throw error
        }
        if syncing { try syncFolder(of: path) }
    }

    /// Writes `bytes` into the file at `path` itself. Unlike `replace`, this works in a read-only folder.
    package static func overwrite(_ path: String, with bytes: [UInt8]) throws(SystemError) {
        let file = unsafe open(path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0o644)
        guard file >= 0 else { throw SystemError("open \(path)") }
        defer { close(file) }
        try bytes.withBytes { (bytes) throws(SystemError) in try write(bytes, to: file) }
    }

    /// Writes all of `bytes`. After an error, some of them may be in the file.
    package static func write(_ bytes: Bytes, to file: Int32) throws(SystemError) {
        var offset = 0
        while offset < bytes.count {
            let count = unsafe Glibc.write(file, bytes.base + offset, bytes.count - offset)
            if count < 0, errno == EINTR { continue }
            guard count > 0 else { throw SystemError("write") }
            offset += count
        }
    }

    /// Renames a file, and syncs the new name. A file that cannot be renamed, as on another file system, is copied by way
    /// of `temporary`, and stays.
    package static func move(_ path: String, to target: String, copyingThrough temporary: String) throws(SystemError) {
        if unsafe rename(path, target) != 0 {
            defer { remove(temporary) }
            try copy(path, to: temporary)
            guard unsafe rename(temporary, target) == 0 else { throw SystemError("rename \(temporary)") }
        }
        try syncFolder(of: target)
    }

    /// Truncates a file after it has copied the end into a new file beside it, whose path it returns.
    package static func cut(_ path: String, to byteCount: Int) throws(SystemError) -> String {
        var number = 1
        while unsafe access("\(path).cut-\(number)", F_OK) == 0 { number += 1 }
        let target = "\(path).cut-\(number)"
        do throws(SystemError) {
            try copy(path, from: byteCount, to: target)
            try syncFolder(of: target)
            guard unsafe truncate(path, byteCount) == 0 else { throw SystemError("truncate \(path)") }
        } catch {
            remove(target)
            throw error
        }
        return target
    }

    /// Copies a file with its permissions, and syncs the copy.
    private static func copy(_ path: String, from offset: Int = 0, to target: String) throws(SystemError) {
        let source = unsafe open(path, O_RDONLY | O_CLOEXEC)
        guard source >= 0 else { throw SystemError("open \(path)") }
        defer { close(source) }
        var status = stat()
        guard unsafe fstat(source, &status) == 0 else { throw SystemError("stat \(path)") }
        guard lseek(source, offset, SEEK_SET) == offset else { throw SystemError("lseek \(path)") }
        let file = unsafe open(target, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, status.st_mode & 0o777)
        guard file >= 0 else { throw SystemError("open \(target)") }
        defer { close(file) }
        var chunk = [UInt8](repeating: 0, count: 1 << 20)
        while case let count = unsafe Glibc.read(source, &chunk, chunk.count), count != 0 {
            guard count > 0 || errno == EINTR else { throw SystemError("read \(path)") }
            try chunk.withBytes { (bytes) throws(SystemError) in try write(bytes[0..<max(0, count)], to: file) }
        }
        guard fsync(file) == 0 else { throw SystemError("fsync \(target)") }
    }

    package static func remove(_ path: String) { unsafe unlink(path) }

    /// Sets the group that owns a file. Thread: one at a time, because `getgrnam` is not thread-safe.
    package static func setGroup(of path: String, to name: String) throws(SystemError) {
        guard let group = unsafe getgrnam(name)?.pointee.gr_gid else {
            throw SystemError("group \(name)", code: EINVAL)
        }
        guard unsafe chown(path, .max, group) == 0 else { throw SystemError("chown \(path)") }
    }

    /// Whether two paths are links to the same file.
    package static func areSame(_ first: String, _ second: String) -> Bool {
        var (one, other) = (stat(), stat())
        guard unsafe stat(first, &one) == 0, unsafe stat(second, &other) == 0 else { return false }
        return (one.st_dev, one.st_ino) == (other.st_dev, other.st_ino)
    }

    package static func isFolder(_ path: String) -> Bool {
        var status = stat()
        return unsafe lstat(path, &status) == 0 && status.st_mode & S_IFMT == S_IFDIR
    }

    /// Returns the size of a file; 0 if `stat` fails, as for a missing file.
    package static func size(_ path: String) -> Int {
        var status = stat()
        return unsafe stat(path, &status) == 0 ? Int(status.st_size) : 0
    }

    /// Returns when a file was last changed, in Unix milliseconds; nil if `stat` fails.
    package static func modificationTime(_ path: String) -> Int64? {
        var status = stat()
        guard unsafe stat(path, &status) == 0 else { return nil }
        return Int64(min(max(status.st_mtim.tv_sec, 0), 1 << 40)) * 1000 + Int64(status.st_mtim.tv_nsec) / 1_000_000
    }

    /// Sets the time of the last change of a file to now, if that is possible.
    package static func touch(_ path: String) { unsafe utimes(path, nil) }

    /// Returns how many bytes this process can still write to the disk of `folder`; nil if the system does not tell.
    package static func freeByteCount(in folder: String) -> Int? {
        var disk = statvfs()
        guard unsafe statvfs(folder, &disk) == 0 else { return nil }
        let (bytes, isTooLarge) = disk.f_bavail.multipliedReportingOverflow(by: disk.f_frsize)
        return isTooLarge ? .max : Int(clamping: bytes)
    }

    /// Syncs the folder of a file, so that a new name in it survives a crash.
    package static func syncFolder(of path: String) throws(SystemError) {
        let folder = path.lastIndex(of: "/").map { String(path[...$0]) } ?? "."
        let file = unsafe open(folder, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
        guard file >= 0 else { throw SystemError("open \(folder)") }
        defer { close(file) }
        // Some file systems cannot sync a folder.
        guard fsync(file) == 0 || [EINVAL, EBADF, ENOTSUP].contains(errno) else { throw SystemError("fsync \(folder)") }
    }

    /// Creates a folder unless it exists. Syncs the parent folder, so that the new folder survives a crash.
    package static func makeFolder(_ path: String) throws(SystemError) {
        guard unsafe mkdir(path, 0o755) == 0 || errno == EEXIST else { throw SystemError("mkdir \(path)") }
        try syncFolder(of: path)
    }

    /// Returns the path of this program.
    package static func executable() -> String {
        var room = [CChar](repeating: 0, count: Int(PATH_MAX))
        let count = unsafe readlink("/proc/self/exe", &room, room.count)
        return String(decoding: room.prefix(max(0, count)).map { UInt8(bitPattern: $0) }, as: UTF8.self)
    }

    package static func workingDirectory() -> String? {
        var room = [CChar](repeating: 0, count: Int(PATH_MAX))
        guard unsafe getcwd(&room, room.count) != nil else { return nil }
        return String(decoding: room.prefix { $0 != 0 }.map { UInt8(bitPattern: $0) }, as: UTF8.self)
    }

    /// Returns the files that match a shell pattern, sorted by name.
    package static func expand(_ pattern: String) -> [String] {
        var found = unsafe glob_t()
        defer { unsafe globfree(&found) }
        guard unsafe glob(pattern, 0, nil, &found) == 0 else { return [] }
        return unsafe (0..<Int(found.gl_pathc)).compactMap { index in
            unsafe found.gl_pathv[index].map { unsafe String(cString: $0) }
        }
    }
}

extension Files {
    /// Also creates the folders above it.
    package static func makeFolders(_ path: String) throws(SystemError) {
        guard !isFolder(path) else { return }
        if let slash = path.lastIndex(of: "/"), slash > path.startIndex { try makeFolders(String(path[..<slash])) }
        try makeFolder(path)
    }

    /// Leaves out hidden names. A folder that does not exist has none.
    package static func forEachName(in path: String, _ visit: (String) -> Void) throws(SystemError) {
        guard let folder = unsafe opendir(path) else {
            if errno == ENOENT { return }
            throw SystemError("list \(path)")
        }
        defer { unsafe closedir(folder) }
        errno = 0
        while let entry = unsafe readdir(folder) {
            let start = unsafe UnsafeRawPointer(entry) + (MemoryLayout<dirent>.offset(of: \.d_name) ?? 0)
            if case let name = unsafe String(cString: start.assumingMemoryBound(to: CChar.self)), !name.hasPrefix(".") {
                visit(name)
            }
            errno = 0
        }
        guard errno == 0 else { throw SystemError("list \(path)") }
    }
}
