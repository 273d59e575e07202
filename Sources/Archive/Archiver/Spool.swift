// The folder in which objects wait for their upload, as plain files with the names of the objects.
//
//     log+<time>-…         waits for its upload
//     held+log+<time>-…    came from the primary. This replica uploads it only if it is promoted
//     open+…               the piece of the log that is being written
//     partial+…            a base that is being written
//     position, identity   see `SpoolPosition` and `WriterIdentity`

internal import ApusArchive
internal import ApusProtocol
internal import ApusSystem
internal import Glibc
internal import Synchronization

/// Memory: owns the descriptor that locks the folder. Thread: any.
final class Spool: Sendable {
    private struct State {
        /// Objects for the upload that `takeNew` has not returned yet.
        var new: [ObjectName] = []
        /// The objects that wait for their upload, the parts of bases apart.
        var (waitingCount, partCount) = (0, 0)
        var held: [ObjectName] = []
        var logByteCount = 0
    }

    /// The spool leaves so much of the disk to the node's other files.
    private static let spareByteCount = 32 << 20

    let folder: String
    /// A copy of the folder has another one.
    let inode: UInt64
    private let descriptor: Int32
    private let state = Mutex(State())

    init(folder: String) throws {
        self.folder = folder
        try Files.makeFolders(folder)
        descriptor = unsafe open(folder, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
        var status = stat()
        inode = unsafe fstat(descriptor, &status) == 0 ? UInt64(status.st_ino) : 0
        guard descriptor >= 0 else { throw SystemError("open \(folder)") }
        guard flock(descriptor, LOCK_EX | LOCK_NB) == 0 || errno != EWOULDBLOCK else {
            throw ArchiveError("Another node uses \(folder). Give each node its own archive-spool-dir.")
        }
        var found: [(name: ObjectName, isHeld: Bool)] = []
        try Files.forEachName(in: folder) { file in
            if file.hasPrefix("partial+") { Files.remove(path(file)) }
            if let entry = Self.object(inFile: file[...]) { found.append(entry) }
        }
        for (name, isHeld) in found.sorted(by: {
            ($0.name.time, $0.name.range?.upperBound ?? -1) < ($1.name.time, $1.name.range?.upperBound ?? -1)
        }) { list(name, isHeld: isHeld) }
    }

    deinit { if descriptor >= 0 { close(descriptor) } }

    func path(_ file: String) -> String { "\(folder)/\(file)" }

    func path(of name: ObjectName, isHeld: Bool = false) -> String { path(Self.file(of: name, isHeld: isHeld)) }

    static func file(of name: ObjectName, isHeld: Bool) -> String {
        (isHeld ? "held+" : "") + "\(name)".map { $0 == "/" ? "+" : $0 }
    }

    static func object(inFile file: Substring) -> (name: ObjectName, isHeld: Bool)? {
        let isHeld = file.hasPrefix("held+")
        return ObjectName(String(file.dropFirst(isHeld ? "held+".count : 0).map { $0 == "+" ? "/" : $0 })).map {
            ($0, isHeld)
        }
    }

    var logByteCount: Int { state.withLock { $0.logByteCount } }
    var hasWaitingLog: Bool { state.withLock { $0.waitingCount > 0 } }
    var isEmpty: Bool { state.withLock { $0.waitingCount + $0.partCount == 0 } }

    /// Returns a descriptor.
    func create(_ file: String) throws(SystemError) -> Int32 {
        try requireRoom()
        let descriptor = unsafe open(path(file), O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0o600)
        guard descriptor >= 0 else { throw SystemError("create a file in \(folder)") }
        return descriptor
    }

    func requireRoom() throws(SystemError) {
        // An operator may have removed the folder to free the disk.
        if !Files.isFolder(folder) { try Files.makeFolders(folder) }
        guard Files.freeByteCount(in: folder) ?? .max > Self.spareByteCount else {
            throw SystemError("write to \(folder)", code: ENOSPC)
        }
    }

    /// Makes a complete file an object.
    func add(_ file: String, as name: ObjectName, isHeld: Bool = false) throws(SystemError) {
        guard unsafe rename(path(file), path(of: name, isHeld: isHeld)) == 0 else {
            throw SystemError("rename in \(folder)")
        }
        list(name, isHeld: isHeld)
    }

    func add(_ content: [UInt8], as name: ObjectName, isHeld: Bool = false) throws(SystemError) {
        try Files.replace(path(of: name, isHeld: isHeld), with: content, syncing: false, mode: 0o600)
        list(name, isHeld: isHeld)
    }

    /// Returns the objects that have begun to wait since the last call, in the order of their upload.
    func takeNew() -> [ObjectName] { state.withLock { exchange(&$0.new, with: []) } }

    /// - Parameter name: one that `takeNew` has returned.
    func remove(_ name: ObjectName) {
        Files.remove(path(of: name))
        state.withLock { state in
            if name.isOfBase { state.partCount -= 1 } else { state.waitingCount -= 1 }
            state.logByteCount -= name.range?.count ?? 0
            assert(min(state.partCount, state.waitingCount, state.logByteCount) >= 0, "an object is removed once")
        }
    }

    /// Drops the held objects that the primary has uploaded. It uploads in order, also those of its predecessors.
    func dropHeld(archivedBy mark: Mark) {
        let dropped = state.withLock { state in
            let isArchived = { (name: ObjectName) in
                name.timeline != mark.timeline || name.range?.upperBound ?? 0 <= mark.archivedOffset
            }
            let count = (state.held.prefix(while: isArchived).lastIndex { $0.range != nil } ?? -1) + 1
            let dropped = Array(state.held.prefix(count))
            state.held.removeFirst(count)
            state.logByteCount -= dropped.reduce(0) { $0 + ($1.range?.count ?? 0) }
            return dropped
        }
        for name in dropped { Files.remove(path(of: name, isHeld: true)) }
    }

    /// Lets the held objects be uploaded, because this node has become a primary.
    func releaseHeld() {
        let released = state.withLock { state in
            state.logByteCount -= state.held.reduce(0) { $0 + ($1.range?.count ?? 0) }
            return exchange(&state.held, with: [])
        }
        for name in released {
            // A file that is lost shows as a gap when the archive is audited.
            try? add(Self.file(of: name, isHeld: true), as: name)
        }
    }

    private func list(_ name: ObjectName, isHeld: Bool) {
        state.withLock { state in
            if isHeld {
                state.held.append(name)
            } else {
                state.new.append(name)
                if name.isOfBase { state.partCount += 1 } else { state.waitingCount += 1 }
            }
            state.logByteCount += name.range?.count ?? 0
        }
    }

    // MARK: Small files

    /// Returns the words of each line; none if there is no such file.
    func lines(of file: String) -> [[String]] {
        (Files.read(path(file))?.text ?? "").split(separator: "\n").map { $0.split(separator: " ").map(String.init) }
    }

    func write(_ lines: [[Any]], to file: String, syncing: Bool) throws(SystemError) {
        let text = lines.map { $0.map { "\($0)" }.joined(separator: " ") + "\n" }.joined()
        try Files.replace(path(file), with: Array(text.utf8), syncing: syncing, mode: 0o600)
    }
}
