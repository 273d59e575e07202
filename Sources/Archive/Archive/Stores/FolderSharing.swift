// Lets nodes with different user ids share a folder: if its group may write to it, all its parts are open to that group.

internal import ApusSystem
internal import Glibc

/// Only the owner of a file can change its rights, and some file systems have none. So each change may fail.
struct FolderSharing {
    /// Nil if the folder is not shared.
    private let group: gid_t?

    init(root: String) {
        // A root that a node has created in a shared folder has inherited its group and its setgid bit.
        if let own = Self.status(root), own.st_mode & S_ISGID != 0, own.st_mode & S_IWGRP == 0,
            let parent = Self.status(root + "/.."), parent.st_gid == own.st_gid,
            parent.st_mode & (S_ISGID | S_IWGRP | S_ISVTX) == S_ISGID | S_IWGRP
        {
            unsafe chmod(root, own.st_mode | S_IRWXG)
        }
        group = Self.status(root).flatMap { $0.st_mode & S_IWGRP != 0 ? $0.st_gid : nil }
    }

    /// Creates a folder and its parents. The umask decides whether the group may write to them.
    static func makeFolders(_ path: String) throws {
        guard !Files.isFolder(path) else { return }
        if let slash = path.lastIndex(of: "/"), slash > path.startIndex { try makeFolders(String(path[..<slash])) }
        guard unsafe mkdir(path, 0o775) == 0 || errno == EEXIST else { throw SystemError("mkdir \(path)") }
        try Files.syncFolder(of: path)
    }

    /// Lets the group read a file, or write to a folder. A symbolic link is not followed.
    func share(_ path: String) {
        guard let group else { return }
        let file = unsafe open(path, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC)
        guard file >= 0 else { return }
        defer { close(file) }
        var status = stat()
        guard unsafe fstat(file, &status) == 0, status.st_gid == group || fchown(file, .max, group) == 0 else { return }
        let rights = status.st_mode & S_IFMT == S_IFDIR ? S_IRWXG : S_IRGRP
        if status.st_mode & rights != rights { fchmod(file, status.st_mode | rights) }
    }

    private static func status(_ path: String) -> stat? {
        var status = stat()
        return unsafe stat(path, &status) == 0 ? status : nil
    }
}
