// An archive in a folder, which may be on a network file system.

internal import ApusProtocol
internal import ApusSystem
internal import Glibc

struct FolderStore: ObjectStore {
    /// No upload takes so long, so the writer of an older temporary file has crashed.
    private static let staleMilliseconds: Int64 = 3_600_000
    private static let folders = ["log", "base", "notes", "definitions", "writers"]

    let root: String

    func put(_ name: String, _ object: Blob, replaces: Bool) throws -> Bool {
        if name == Archive.rootName, !replaces {
            try FolderSharing.makeFolders(root)
        } else if Files.size("\(root)/\(Archive.rootName)") == 0, !Files.isFolder("\(root)/log") {
            // An unmounted disk leaves an empty folder, which must not take the objects.
            throw ArchiveError("The archive in \(root) is gone. Is its disk mounted?")
        }
        let sharing = FolderSharing(root: root)
        let folder = name.firstIndex(of: "/").map { String(name[..<$0]) }
        if let folder { try FolderSharing.makeFolders("\(root)/\(folder)") }
        // Version 1.2 has created folders to which only their owner can write.
        for each in Set(Self.folders + [folder].compactMap(\.self)) { sharing.share("\(root)/\(each)") }
        let (path, temporary) = ("\(root)/\(name)", "\(root)/.partial-\(UInt64.random(in: 0 ... .max).hexText)")
        let file = unsafe open(temporary, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0o640)
        guard file >= 0 else { throw SystemError("create a file for \(path)") }
        defer {
            close(file)
            Files.remove(temporary)
        }
        sharing.share(temporary)
        if folder != "log" { removeStaleFiles(beside: temporary) }
        do { try object.withBytes { try Files.write($0, to: file) } } catch let error as SystemError {
            throw SystemError("write \(path)", code: error.code)
        }
        guard fsync(file) == 0 else { throw SystemError("fsync \(path)") }
        // Some file systems have no links. There, two nodes could both create an object.
        if unsafe replaces || link(temporary, path) != 0 {
            guard replaces || Files.size(path) == 0 else { return false }
            guard unsafe rename(temporary, path) == 0 else {
                let error = SystemError("rename to \(path)")
                guard error.code == EACCES else { throw error }
                throw ArchiveError("\(error). If the nodes have different user ids, run `chmod -R g+rwX \(root)`.")
            }
        }
        try Files.syncFolder(of: path)
        return true
    }

    func get(_ name: String) throws -> Blob? {
        do { return try Blob.reading("\(root)/\(name)") } catch let error as SystemError where error.code == ESTALE {
            // On NFS, another machine has just replaced or removed the file.
            return try Blob.reading("\(root)/\(name)")
        }
    }

    /// A folder has no order. Its names are sorted in a blob, because those of a week would take megabytes of the heap.
    func list(_ folder: String, after: String, _ visit: (String) throws -> Bool) throws {
        let width = 128
        func forEachName(_ visit: (String) -> Void) throws {
            let start = folder + "/"
            guard after.hasPrefix(start) || after < start else { return }
            let last = after.hasPrefix(start) ? String(after.dropFirst(start.count)) : ""
            try Files.forEachName(in: "\(root)/\(folder)") { if $0 > last, $0.utf8.count < width { visit($0) } }
        }
        var names = try Blob(capacity: 1024 * width)
        var count = 0
        repeat {
            if count > 0 { names = try Blob(capacity: 2 * count * width) }
            count = 0
            try forEachName { name in
                count += 1
                guard names.byteCount < names.capacity else { return }
                names.append(name.utf8 + [UInt8](repeating: 0, count: width - name.utf8.count))
            }
        } while count * width > names.capacity
        try names.withBytes { bytes in
            unsafe qsort(UnsafeMutableRawPointer(mutating: bytes.base), bytes.count / width, width) {
                unsafe strcmp(
                    $0.unsafelyUnwrapped.assumingMemoryBound(to: CChar.self),
                    $1.unsafelyUnwrapped.assumingMemoryBound(to: CChar.self)
                )
            }
            for start in stride(from: 0, to: bytes.count, by: width) {
                guard
                    try visit(
                        "\(folder)/"
                            + String(decoding: bytes[start..<start + width].array.prefix { $0 != 0 }, as: UTF8.self)
                    )
                else { return }
            }
        }
    }

    func remove(_ name: String) throws {
        guard unsafe unlink("\(root)/\(name)") == 0 || errno == ENOENT else {
            throw SystemError("remove \(root)/\(name)")
        }
    }

    /// The time of the new file comes from the file server, whose clock may differ from the clock of this node.
    private func removeStaleFiles(beside newFile: String) {
        guard let now = Files.modificationTime(newFile) else { return }
        let literalRoot = root.map { "*?[\\".contains($0) ? "\\\($0)" : "\($0)" }.joined()
        for path in Files.expand(literalRoot + "/.partial-*") {
            if let time = Files.modificationTime(path), now - time > Self.staleMilliseconds { Files.remove(path) }
        }
    }
}
