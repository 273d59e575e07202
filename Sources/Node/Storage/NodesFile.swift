// The file nodes.conf: locked by one process, and replaced as a whole so that a crash leaves the old or the new file.
//
// Replacing the file takes two syncs, and moving a slot changes it several times. So `write` only overwrites a second
// file, the draft, which survives a crash of the process. `sync` replaces nodes.conf later, and deletes the draft.
//
//     <checksum of the text> <length of the text> <checksum of nodes.conf> <checksum of its replacement, if any>
//     <text>
//
// A draft applies only to the versions of nodes.conf that its first line names. So a draft is ignored if it is older than
// nodes.conf after a loss of power, or if an operator has changed nodes.conf.

internal import ApusProtocol
package import ApusSystem
internal import Glibc
internal import Synchronization

/// The caller looks at `failure` after each write, because it must not announce a vote or an epoch that is not on the disk.
///
/// Thread: any.
package final class NodesFile: Sendable {
    private struct Draft {
        /// −1 if there is no draft.
        var file: Int32 = -1
        /// The newest text, until a sync takes it.
        var text: [UInt8]?
        /// The checksums of nodes.conf, and of the text that is replacing it.
        var predecessors: [UInt64] = []
        /// The newest text, also after its sync.
        var latest: [UInt8]?
        var hasThread = false
    }

    private let path: String
    private let lifecycle: Lifecycle
    private let log: Log
    /// The descriptor that locks nodes.conf against other processes. The mutex allows one sync at a time.
    private let lock: Mutex<Int32>
    private let draft = Mutex(Draft())
    /// The descriptors of files that `save` has replaced. Closing one frees its blocks, which takes as long as a sync.
    private let replaced = Mutex<[Int32]>([])
    private let lastFailure = Mutex<SystemError?>(nil)
    private var draftPath: String { path + ".draft" }

    /// Opens and locks the file, and creates it if necessary. Returns nil if another process has locked it.
    package init?(path: String, _ lifecycle: Lifecycle, _ log: Log) throws(SystemError) {
        guard let file = try Self.locked(path) else { return nil }
        (self.path, self.lifecycle, self.log) = (path, lifecycle, log)
        lock = Mutex(file)
    }

    deinit {
        draft.withLock { if $0.file >= 0 { close($0.file) } }
        lock.withLock { _ = close($0) }
        closeReplacedFiles()
    }

    /// Why the newest text may not be on the disk; nil after nodes.conf was replaced.
    package var failure: SystemError? { lastFailure.withLock { $0 } }

    package func endNodeIfFailing() {
        guard let failure else { return }
        let reason = "Fatal: can't update cluster config file: \(failure)"
        log.warning(reason)
        lifecycle.end(failure: reason)
    }

    /// Returns the newest text, from the draft or from nodes.conf. Call this once, before `write`.
    package func load() throws(SystemError) -> [UInt8] {
        guard let saved = Files.read(path) else { throw SystemError("read \(path)") }
        let newer = saved.isEmpty ? nil : readDraft(after: Self.checksum(saved))
        draft.withLock { ($0.text, $0.latest, $0.predecessors) = (newer, newer ?? saved, [Self.checksum(saved)]) }
        sync()
        endNodeIfFailing()
        if !lifecycle.hasEnded { Files.remove(draftPath) }
        return newer ?? saved
    }

    /// Stores a new text, so that it survives a crash of the process, but not yet a loss of power.
    package func write(_ text: [UInt8]) {
        draft.withLock { draft in
            (draft.text, draft.latest) = (text, text)
            if draft.file < 0 { draft.file = unsafe open(draftPath, O_WRONLY | O_CREAT | O_CLOEXEC, 0o644) }
            guard draft.file >= 0, lseek(draft.file, 0, SEEK_SET) == 0 else {
                return fail(SystemError("open \(draftPath)"))
            }
            let numbers = [Self.checksum(text), UInt64(text.count)] + draft.predecessors
            let line = numbers.map { String($0) }.joined(separator: " ") + "\n"
            (Array(line.utf8) + text).withBytes {
                do throws(SystemError) { try Files.write($0, to: draft.file) } catch { fail(error) }
            }
        }
    }

    /// Replaces nodes.conf by `text`, and waits for the disk. `closeReplacedFiles` must be called soon.
    ///
    /// Thread: the one that calls `write`.
    package func save(_ text: [UInt8]) {
        // A draft that exists must not keep an older text.
        let hasDraft = draft.withLock { draft in
            if draft.file < 0 { (draft.text, draft.latest) = (text, text) }
            return draft.file >= 0
        }
        if hasDraft { write(text) }
        guard let former = replace() else { return }
        // The winner of an election saves twice in a row.
        replaced.withLock { if $0.count < 2 { $0.append(former) } else { close(former) } }
    }

    /// Replaces nodes.conf by the newest text, also if that has not changed.
    package func saveAgain() {
        draft.withLock { $0.text = $0.latest }
        sync()
    }

    package var hasReplacedFiles: Bool { replaced.withLock { !$0.isEmpty } }

    package func closeReplacedFiles() {
        for file in replaced.withLock({ exchange(&$0, with: []) }) { close(file) }
    }

    /// Replaces nodes.conf by the newest text, and waits for the disk.
    package func sync() { if let former = replace() { close(former) } }

    /// Like `sync`, but gives up on a disk that hangs.
    package func sync(withinSeconds seconds: Int) {
        let isDone = Atomic(false)
        let isStarted = lifecycle.start("nodes.conf") { [self] in
            sync()
            isDone.store(true, ordering: .releasing)
        }
        guard isStarted else { return sync() }
        for _ in 0..<seconds * 2000 where !isDone.load(ordering: .acquiring) { usleep(500) }
    }

    /// Returns the descriptor of the former nodes.conf, if there was a text to replace it by.
    private func replace() -> Int32? {
        lock.withLock { lock in
            let text = draft.withLock { draft in
                if let text = draft.text { draft.predecessors.append(Self.checksum(text)) }
                return draft.text.take()
            }
            guard let text else { return nil }
            let next: Int32?
            do throws(SystemError) {
                try Files.replace(path, with: text)
                next = try Self.locked(path)
            } catch {
                fail(error)
                // The error may have come before or after the rename.
                let present = Files.read(path).map(Self.checksum)
                draft.withLock { ($0.text, $0.predecessors) = ($0.latest, present.map { [$0] } ?? []) }
                return nil
            }
            if lastFailure.withLock({ $0.take() }) != nil { log.notice("nodes.conf can be saved again") }
            draft.withLock { draft in
                draft.predecessors = [Self.checksum(text)]
                guard draft.text == nil, draft.file >= 0 else { return }
                close(exchange(&draft.file, with: -1))
                Files.remove(draftPath)
            }
            return next.map { exchange(&lock, with: $0) }
        }
    }

    /// Like `sync`, but on a thread that ends when nothing is left to sync. If no thread can start, the caller syncs.
    package func syncInBackground() {
        guard !draft.withLock({ exchange(&$0.hasThread, with: true) }) else { return }
        let isStarted = lifecycle.start("nodes.conf") { [self] in
            while keepsThread() {
                lifecycle.diskWaits.during(.nodesFile, sync)
                for _ in 0..<10 where !lifecycle.hasEnded { usleep(5000) }
            }
        }
        while !isStarted, keepsThread() { sync() }
    }

    private func keepsThread() -> Bool {
        draft.withLock { draft in
            draft.hasThread = draft.text != nil && failure == nil
            return draft.hasThread
        }
    }

    /// Returns nil if there is no intact draft for the nodes.conf with this checksum.
    private func readDraft(after predecessor: UInt64) -> [UInt8]? {
        guard let bytes = Files.read(draftPath), let end = bytes.firstIndex(of: UInt8(ascii: "\n")) else { return nil }
        let numbers = String(decoding: bytes[..<end], as: UTF8.self).split(separator: " ").compactMap { UInt64($0) }
        guard numbers.dropFirst(2).contains(predecessor) else { return nil }
        let text = Array(bytes[(end + 1)...].prefix(Int(clamping: numbers[1])))
        return Self.checksum(text) == numbers[0] ? text : nil
    }

    private func fail(_ error: SystemError) {
        guard lastFailure.withLock({ exchange(&$0, with: error) }) == nil else { return }
        log.warning("nodes.conf cannot be saved, so this node gives no votes for now: \(error)")
    }

    private static func checksum(_ text: [UInt8]) -> UInt64 { text.withBytes { CRC64.checksum(of: $0) } }

    private static func locked(_ path: String) throws(SystemError) -> Int32? {
        let file = unsafe open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0o644)
        guard file >= 0 else { throw SystemError("Can't open \(path) in order to acquire a lock") }
        guard flock(file, LOCK_EX | LOCK_NB) == 0 else {
            defer { close(file) }
            if errno == EWOULDBLOCK { return nil }
            throw SystemError("Impossible to lock \(path)")
        }
        return file
    }
}
