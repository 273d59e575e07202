// The folder in which objects wait for their upload, as plain files with the names of the objects.
//
//     log+<time>-…         waits for its upload
//     held+log+<time>-…    came from the primary. This replica uploads it only if it is promoted
//     open+…               a piece of the log that is being written, or waits for `publish`
//     partial+…            a base that is being written
//     position, identity   see `SpoolPosition` and `WriterIdentity`
//
// A file gets the name of an object only after its content is synced. So a loss of power can damage only the files
// `open+` and `partial+`, and an uploaded file that comes back has the bytes of its object.

internal import ApusArchive
internal import ApusProtocol
internal import ApusSystem
internal import Glibc
internal import Synchronization

/// Memory: owns the descriptor that locks the folder. Thread: any.
final class Spool: Sendable {
    /// A complete piece of the log.
    struct Sealed {
        let name: ObjectName
        let isHeld: Bool
        /// Nil if it has no bytes.
        let file: SegmentFile?
        let notes: (name: ObjectName, content: [UInt8])?
    }

    private struct State {
        /// The files of the log that are no objects yet.
        var openFiles: [SegmentFile] = []
        /// The sealed pieces and their position wait for `publish`.
        var (sealed, position) = ([Sealed](), SpoolPosition?.none)
        /// Why `publish` has left out a piece.
        var failure: SystemError?
        /// Objects for the upload that `takeNew` has not returned yet.
        var new: [ObjectName] = []
        /// The objects that wait for their upload, the parts of bases apart.
        var (waitingCount, partCount) = (0, 0)
        var held: [ObjectName] = []
        var logByteCount = 0
        /// When each call of `syncing` that still runs began.
        var syncStarts: [Int64] = []
    }

    /// Syncs that take longer are stalled. This is well below the time after which the `Marker` drops log.
    private static let stallMilliseconds: Int64 = 500

    /// The spool leaves so much of the disk to the node's other files.
    private static let spareByteCount = 32 << 20

    let folder: String
    /// A copy of the folder has another one.
    let inode: UInt64
    private let descriptor: Int32
    private let state = Mutex(State())
    /// Held during `publish`, so that the objects keep their order.
    private let publishing = Mutex(())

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
            if file.hasPrefix("partial+") || file.split(separator: ".").last?.hasPrefix("tmp-") == true {
                Files.remove(path(file))
            }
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
    var hasWaitingLog: Bool { state.withLock { $0.waitingCount > 0 || !$0.sealed.isEmpty } }
    var hasUnpublished: Bool { state.withLock { !$0.sealed.isEmpty || $0.position != nil } }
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

    /// Makes a complete and synced file an object.
    func add(_ file: String, as name: ObjectName) throws(SystemError) {
        try move(path(file), to: name, isHeld: false)
        list(name, isHeld: false)
    }

    func add(_ content: [UInt8], as name: ObjectName, isHeld: Bool = false) throws(SystemError) {
        try syncing { () throws(SystemError) in
            try Files.replace(path(of: name, isHeld: isHeld), with: content, mode: 0o600)
            list(name, isHeld: isHeld)
        }
    }

    private func move(_ source: String, to name: ObjectName, isHeld: Bool) throws(SystemError) {
        guard unsafe rename(source, path(of: name, isHeld: isHeld)) == 0 else {
            throw SystemError("rename in \(folder)")
        }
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

    // MARK: Pieces of the log

    /// Creates the file for a piece, which must end with `seal`.
    func createSegment(_ file: String) throws(SystemError) -> SegmentFile {
        let segment = SegmentFile(path(file), descriptor: try create(file))
        state.withLock { $0.openFiles.append(segment) }
        return segment
    }

    /// Returns when the log so far would survive a loss of power. `publish` reports a failure.
    func syncLog() {
        for file in state.withLock({ $0.openFiles }) {
            syncing {
                try? file.syncContent()
                file.syncName()
            }
        }
    }

    /// Waits for the running syncs of other threads. Returns false if they are stalled: a further one would be, too.
    func awaitSyncs() -> Bool {
        let now = Clock.steadyMilliseconds()
        while let start = state.withLock({ $0.syncStarts.min() }) {
            guard Clock.steadyMilliseconds() - min(start, now) < Self.stallMilliseconds else { return false }
            usleep(200)
        }
        return true
    }

    /// Whether all sealed pieces are stored, or have failed.
    var isSettled: Bool { state.withLock { $0.sealed.isEmpty && $0.syncStarts.isEmpty } }

    private func syncing<Failure>(_ body: () throws(Failure) -> Void) throws(Failure) {
        let start = Clock.steadyMilliseconds()
        state.withLock { $0.syncStarts.append(start) }
        defer {
            state.withLock { state in
                if let index = state.syncStarts.firstIndex(of: start) { state.syncStarts.remove(at: index) }
            }
        }
        try body()
    }

    /// Leaves a piece to the next `publish`, so that the caller does not wait for the disk.
    ///
    /// - Parameter position: the position at the end of the piece.
    func seal(_ piece: Sealed, at position: SpoolPosition) {
        state.withLock { state in
            state.position = position
            state.sealed.append(piece)
            state.logByteCount += piece.name.range?.count ?? 0
        }
    }

    /// Leaves the position to the next `publish`.
    func note(_ position: SpoolPosition) { state.withLock { $0.position = position } }

    /// Syncs the sealed pieces and the position, and then makes the pieces objects. So a restart knows of all uploads.
    func publish() { syncing(publishInOrder) }

    private func publishInOrder() {
        publishing.withLock { _ in
            let (sealed, position) = state.withLock { (exchange(&$0.sealed, with: []), $0.position.take()) }
            let stored = sealed.filter { piece in
                do throws(SystemError) {
                    try store(piece)
                    return true
                } catch {
                    state.withLock { $0.failure = error }
                    return false
                }
            }
            // This also syncs the new names. A file with an older position would hide a gap.
            do { try position?.save(in: self) } catch { Files.remove(path(SpoolPosition.file)) }
            state.withLock { state in
                state.openFiles.removeAll { file in sealed.contains { $0.file === file } }
                state.logByteCount -= sealed.reduce(0) { $0 + ($1.name.range?.count ?? 0) }
            }
            for piece in stored { list(piece.name, isHeld: piece.isHeld) }
        }
    }

    var hasFailure: Bool { state.withLock { $0.failure != nil } }

    /// Returns why a sealed piece was lost since the last call; nil if none was.
    func takeFailure() -> SystemError? { state.withLock { $0.failure.take() } }

    private func store(_ piece: Sealed) throws(SystemError) {
        do { try piece.file?.syncContent() } catch {
            // The kernel may have dropped some of the bytes, so a restart must not upload the file.
            if let file = piece.file { Files.remove(file.path) }
            throw error
        }
        if let notes = piece.notes { try add(notes.content, as: notes.name, isHeld: piece.isHeld) }
        if let file = piece.file {
            try move(file.path, to: piece.name, isHeld: piece.isHeld)
        } else {
            try Files.replace(path(of: piece.name, isHeld: piece.isHeld), with: [], syncing: false, mode: 0o600)
        }
    }

    // MARK: Small files

    /// Returns the words of each line; none if there is no such file.
    func lines(of file: String) -> [[String]] {
        (Files.read(path(file))?.text ?? "").split(separator: "\n").map { $0.split(separator: " ").map(String.init) }
    }

    func write(_ lines: [[Any]], to file: String) throws(SystemError) {
        let text = lines.map { $0.map { "\($0)" }.joined(separator: " ") + "\n" }.joined()
        try Files.replace(path(file), with: Array(text.utf8), mode: 0o600)
    }
}
