// The folder of a node in a program. It takes the place of the working directory, which belongs to the program.

internal import ApusConfiguration
internal import ApusSystem
internal import Glibc
internal import Synchronization

/// Memory: owns the descriptor that locks the folder, until `release`. Thread: any.
final class NodeFolder: Sendable {
    private struct State {
        var path: String?
        var temporaryPath: String?
        var lock: Int32 = -1
    }

    private let state = Mutex(State())

    /// The absolute path; nil before a folder is entered or claimed.
    var path: String? { state.withLock { $0.path } }
    var isTemporary: Bool { state.withLock { $0.temporaryPath != nil } }

    /// Returns `name` as seen from this folder.
    func absolute(_ name: String) -> String { name.hasPrefix("/") ? name : "\(path ?? ".")/\(name)" }

    /// Like `enter`, but creates the folder and its parents first.
    func create(_ name: String) throws(Refusal) -> String {
        let path = absolute(name) + "/"
        for end in path.indices.dropFirst() where path[end] == "/" {
            let part = String(path[..<end])
            guard unsafe mkdir(part, 0o755) == 0 || errno == EEXIST else { throw Refusal("\(SystemError(part))") }
        }
        return try enter(name)
    }

    /// Moves to an existing folder, and returns its absolute path. Two nodes would overwrite each other's files, so the
    /// folder is locked.
    func enter(_ name: String) throws(Refusal) -> String {
        guard !name.isEmpty, let resolved = unsafe realpath(absolute(name), nil) else {
            throw Refusal(SystemError(name, code: name.isEmpty ? ENOENT : errno).reason)
        }
        defer { unsafe free(resolved) }
        let path = unsafe String(cString: resolved)
        guard path != self.path else { return path }
        let lock = unsafe open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
        guard lock >= 0 else { throw Refusal(SystemError(path).reason) }
        // Other errors mean that the file system has no locks.
        if flock(lock, LOCK_EX | LOCK_NB) != 0, errno == EWOULDBLOCK {
            close(lock)
            throw Refusal("Another server is using the folder \(path)")
        }
        state.withLock { state in
            if state.lock >= 0 { close(state.lock) }
            (state.path, state.lock) = (path, lock)
        }
        return path
    }

    /// Returns the folder. If none was entered, creates a temporary one.
    func claim() throws(Refusal) -> String {
        if let path { return path }
        let parent =
            unsafe getenv("TMPDIR").map { unsafe String(cString: $0) }.flatMap { $0.isEmpty ? nil : $0 } ?? "/tmp"
        var template = Array("\(parent)/apus-XXXXXX".utf8CString)
        guard unsafe mkdtemp(&template) != nil else {
            throw Refusal("Cannot create a temporary folder in \(SystemError(parent)). Set `directory` or TMPDIR.")
        }
        let name = String(decoding: template.dropLast().map(UInt8.init(bitPattern:)), as: UTF8.self)
        state.withLock { $0.temporaryPath = name }
        let path = try enter(name)
        state.withLock { $0.temporaryPath = path }
        return path
    }

    /// Unlocks the folder, and removes the temporary one.
    func release() {
        let former = state.withLock { exchange(&$0, with: State()) }
        if former.lock >= 0 { close(former.lock) }
        former.temporaryPath.map(Self.removeTree)
    }

    private static func removeTree(_ path: String) {
        // `unlink` removes files and symbolic links, so only real folders are entered.
        guard unsafe unlink(path) != 0, errno == EISDIR, let folder = unsafe opendir(path) else { return }
        while let entry = unsafe readdir(folder) {
            let name = unsafe withUnsafeBytes(of: &entry.pointee.d_name) { bytes in
                unsafe String(decoding: bytes.prefix { $0 != 0 }, as: UTF8.self)
            }
            if name != ".", name != ".." { removeTree("\(path)/\(name)") }
        }
        unsafe closedir(folder)
        unsafe rmdir(path)
    }
}
