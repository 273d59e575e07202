// Loads the append-only file at the start or for DEBUG LOADAOF. Creates the file at the start if there is none.

package import ApusConfiguration
internal import ApusEngine
internal import ApusLogFormat
internal import ApusPersistence
internal import ApusProtocol
internal import ApusSystem
internal import Glibc
internal import Synchronization

extension Storage {
    /// Loads the data and begins to record changes. The manifest was read already.
    func loadAppendOnlyFile(_ configuration: Configuration) throws(LoadingFailure) {
        let log = appendOnlyFile
        do throws(SystemError) { try Files.makeFolder(log.folder) } catch { throw .system(error) }
        // A process that was killed during a rewrite may have left incomplete files.
        for name in ["temp-rewriteaof-*.aof", "\(AOFManifest.name(for: log.fileName)).tmp-*"] {
            Files.expand("\(log.folder)/\(name)").forEach { Files.remove($0) }
        }
        let hasOldFile = try adoptOldFile(configuration)
        let isNew = log.manifest.withLock { $0 == AOFManifest() }
        if isNew {
            // Clients of a new server do not expect LOADING, even if the disk is slow.
            if Files.size(configuration.dumpPath) <= 0 { core.conditions.change { $0.loadingDelayEnd = .max } }
            try loadDump(configuration)
            adoptLoadedShard()
            try createBase(configuration)
        } else {
            try loadParts(configuration)
            adoptLoadedShard()
        }
        // A failed loading keeps the note, so that the next start notices if a repair has cut synced changes.
        Files.remove(log.syncedEndPath)
        try continueLastPart(isNew: isNew)
        // The manifest names the linked file, so the old path can be removed.
        if hasOldFile { Files.remove("\(configuration.directory)/\(configuration.appendFileName)") }
        recordToFile()
        log.status.withLock { ($0.isOn, $0.hasBase) = (true, true) }
        log.updateHoldsReplies()
        guard log.startDiskThread() else { throw .text(StartFailure(lackingThread: "disk").message) }
    }

    private var manifestPath: String { "\(appendOnlyFile.folder)/\(AOFManifest.name(for: appendOnlyFile.fileName))" }

    /// Whether there is an append-only file to load.
    package var hasManifest: Bool { Files.size(manifestPath) > 0 }

    /// When the files that the start loads were last known to be complete, in Unix milliseconds; nil without files.
    package func timeOfFiles(_ configuration: Configuration) -> Int64? {
        guard configuration.isAppendOnly, hasManifest else { return Files.modificationTime(configuration.dumpPath) }
        return Files.expand("\(appendOnlyFile.folder)/\(appendOnlyFile.fileName).*").compactMap(Files.modificationTime)
            .max()
    }

    /// Lets `timeOfFiles` show that the append-only file is complete now, although nothing may have been written.
    package func noteFilesAreCurrent() {
        if appendOnlyFile.status.withLock({ $0.isOn && $0.hasBase && $0.writeError == nil }) {
            Files.touch(manifestPath)
        }
    }

    /// Reads the manifest if there is one.
    func loadManifest() throws(LoadingFailure) {
        let (log, path) = (appendOnlyFile, manifestPath)
        guard let text = Files.read(path) else {
            guard errno == ENOENT || errno == ENOTDIR else { throw .system(SystemError("read \(path)")) }
            return
        }
        do throws(AOFManifestError) {
            let manifest = try text.withBytes { (text) throws(AOFManifestError) in try AOFManifest(parsing: text) }
            log.manifest.withLock { $0 = manifest }
        } catch {
            throw .text("\(error)")
        }
    }

    /// Adopts a single append-only file from before Redis 7 as the base. The file is hard-linked into the folder, so
    /// that it exists at every moment. Without hard links, it is moved when the manifest names it. If a crash prevents
    /// the move, the next start makes it.
    ///
    /// - Returns: whether a file was adopted. The caller then removes its old path.
    private func adoptOldFile(_ configuration: Configuration) throws(LoadingFailure) -> Bool {
        let (log, name) = (appendOnlyFile, configuration.appendFileName)
        let (oldPath, newPath) = ("\(configuration.directory)/\(name)", "\(log.folder)/\(name)")
        let manifest = log.manifest.withLock { $0 }
        guard unsafe access(oldPath, F_OK) == 0, manifest.base == nil || manifest.base?.name == name else {
            return false
        }
        // The link exists already if an earlier start has crashed here.
        var isLinked = Files.areSame(oldPath, newPath)
        if !isLinked {
            guard unsafe access(newPath, F_OK) != 0 else { return false }
            isLinked = unsafe link(oldPath, newPath) == 0
        }
        if manifest.base == nil {
            Files.remove(log.syncedEndPath)  // The note describes another log.
            log.manifest.withLock { manifest in
                let first = manifest.increments.first ?? manifest.addIncrement(for: log.fileName)
                manifest.replaceBase(with: AOFManifest.Part(name: name, sequence: 1), before: first)
            }
            do throws(SystemError) {
                try log.open(log.manifest.withLock { $0.increments[0] }, isNew: true)
            } catch {
                throw .system(error)
            }
        }
        do throws(SystemError) {
            let temporary = "\(log.folder)/temp-rewriteaof-old.aof"
            if !isLinked { try Files.move(oldPath, to: newPath, copyingThrough: temporary) }
        } catch {
            throw .system(error)
        }
        self.log.notice("Successfully migrated an old-style AOF into the AOF directory")
        return true
    }

    /// Loads all data again from the append-only file. The old data must have been removed, and changes must not be
    /// recorded.
    package func reloadAppendOnlyFile(_ configuration: Configuration) throws(LoadingFailure) {
        let log = appendOnlyFile
        defer { if log.status.withLock({ $0.isOn }) { recordToFile() } }
        while log.hasUnwrittenChanges {
            try requireRunningNode()
            if let error = log.status.withLock({ $0.writeError }) {
                throw .text("the last changes were not written: \(error)")
            }
            usleep(1000)
        }
        changeLog.isReplayingOwnFile.store(true, ordering: .relaxed)
        defer { changeLog.isReplayingOwnFile.store(false, ordering: .relaxed) }
        try loadParts(configuration)
    }

    /// Writes the present data as the first base. The old files stay where they are.
    private func createBase(_ configuration: Configuration) throws(LoadingFailure) {
        let log = appendOnlyFile
        let base = log.manifest.withLock { $0.nextBase(for: log.fileName, isRDB: configuration.hasRDBBase) }
        let end = Semaphore()
        let result = Mutex<Result<Int, SystemError>?>(nil)
        let path = "\(log.folder)/\(base.name)"
        let thread = SnapshotThread(self, configuration, isBase: true, endsLoading: true) { [self] in
            ReplacementFile(path, temporaryName: "temp-rewriteaof-\(getpid()).aof", listedIn: incompleteFiles)
        }
        thread.start(
            atStart: { _ in },
            atEnd: { outcome in
                result.withLock { $0 = outcome }
                end.signal()
            }
        )
        end.wait()
        switch result.withLock({ $0 }) {
        case .success(let byteCount): log.status.withLock { ($0.size, $0.baseSize) = (byteCount, byteCount) }
        case .failure(let error): throw .system(error)
        case nil: preconditionFailure("a snapshot ends with a result")
        }
        log.manifest.withLock { manifest in
            let first = manifest.addIncrement(for: log.fileName)
            manifest.replaceBase(with: base, before: first)
        }
        self.log.notice("Creating AOF base file \(base.name) on server start")
    }

    /// - Parameter isNew: whether the log was just created. A file that exists already is then a leftover.
    private func continueLastPart(isNew: Bool) throws(LoadingFailure) {
        let log = appendOnlyFile
        let (part, isNew) = log.manifest.withLock { manifest in
            manifest.increments.last.map { ($0, isNew) } ?? (manifest.addIncrement(for: log.fileName), true)
        }
        do throws(SystemError) {
            try log.open(part, isNew: isNew)
        } catch {
            throw .system(error)
        }
    }

    // MARK: Loading

    private func loadParts(_ configuration: Configuration) throws(LoadingFailure) {
        let log = appendOnlyFile
        let manifest = log.manifest.withLock { $0 }
        let parts = (manifest.base.map { [$0] } ?? []) + manifest.increments
        let sizes = parts.map { Files.size("\(log.folder)/\($0.name)") }
        loading.withLock { $0.totalBytes = sizes.reduce(0, +) }
        var logOffset: Int64 = 0
        var position: AOFPosition?
        for (index, part) in parts.enumerated() {
            let path = "\(log.folder)/\(part.name)"
            // The single file of an old server is the last one until something is written after it.
            let isLast = zip(parts, sizes).dropFirst(index + 1).allSatisfy { later, size in
                part.name == log.fileName && size == 0 && Files.read("\(log.folder)/\(later.name)") != nil
            }
            logOffset = max(logOffset, try load(path, isLast: isLast, &position, configuration))
            let size = Files.size(path)
            log.status.withLock { status in
                if index == 0 { (status.size, status.baseSize) = (0, size) }
                status.size += size
            }
        }
        log.continueLog(at: logOffset)
        // With a change missing, the data do not belong to any position of the history.
        if let position { loading.withLock { if !$0.hasFailedChange { $0.note(position) } } }
        let seconds = Double(Clock.steadyMilliseconds() - loading.withLock { $0.startTime }) / 1000
        self.log.notice("DB loaded from append only file: \(decimal(seconds, 3)) seconds")
    }

    /// Loads one part.
    ///
    /// - Parameters:
    ///   - isLast: whether an incomplete end may be cut off, as after a crash.
    ///   - position: the position in the replication history at the end of the part; nil if it is not known.
    /// - Returns: the last log offset that the part notes; 0 if it notes none.
    private func load(
        _ path: String,
        isLast: Bool,
        _ position: inout AOFPosition?,
        _ configuration: Configuration
    ) throws(LoadingFailure) -> Int64 {
        let file = unsafe open(path, O_RDONLY | O_CLOEXEC)
        let name = String(path.split(separator: "/").last ?? "")
        guard file >= 0 else { throw .system(SystemError("The AOF file \(name) cannot be opened")) }
        defer { close(file) }
        let (reader, replay) = (AOFReader(readingRules(configuration, for: path)), LogReplay(self, file: name))
        // Stores the keys of the RDB file with which the part may begin. Nil after the first command.
        var keys: KeyLoader? = KeyLoader(self, keepsExpired: true)
        var logOffset: Int64 = 0
        while true {
            try requireRunningNode()
            let count = unsafe reader.fill(atMost: 256 << 10) { unsafe Glibc.read(file, $0, $1) }
            guard count >= 0 || errno == EINTR else { throw .system(SystemError("read \(path)")) }
            while let item = try next(of: reader, path) {
                switch item {
                case .preamble(let item): try storing(path) { () throws(RDBFileError) in try keys?.add(item) }
                case .command(let arguments):
                    if let loader = keys { try storing(path, loader.finish) }
                    keys = nil
                    try replay.add(arguments, isFromRedis: !reader.hasBlocks)
                    switch LogRecord.Kind(carriedBy: arguments) {
                    case .definitions: loggedDefinitions.follow(LogRecord(arguments[1]))
                    case .unloggedChange: loading.withLock { $0.hasUnloggedChanges = true }
                    case .position: loading.withLock { $0.note(positionRecord: arguments[1]) }
                    default: break
                    }
                    position = nil
                case .logOffset(let offset): logOffset = offset
                case .position(let noted):
                    let former = exchange(&position, with: noted)
                    loading.withLock { $0.noteStep(from: former, to: noted) }
                case .timestamp: break
                }
            }
            if count == 0 { break }
            noteLoaded(byteCount: max(0, count))
        }
        if let keys { try storing(path, keys.finish) }
        try replay.finish()
        let end: AOFEnd
        do throws(AOFError) {
            end = try reader.finish()
        } catch {
            throw .text("\(path): \(error)")
        }
        if case .cut(let size) = end { try cut(path, to: size, isLast: isLast, configuration) }
        // A process that was killed may not have synced its last writes, and clients can read them from now on.
        guard fsync(file) == 0 else { throw .system(SystemError("fsync \(path)")) }
        return logOffset
    }

    /// Runs `body`, which stores keys of the file at `path`.
    private func storing(_ path: String, _ body: () throws(RDBFileError) -> Void) throws(LoadingFailure) {
        do throws(RDBFileError) { try body() } catch { throw .text("\(path): \(error)") }
    }

    private func next(of reader: AOFReader, _ path: String) throws(LoadingFailure) -> AOFItem? {
        do throws(AOFError) {
            return try reader.next()
        } catch {
            if error.isNewerFormat { throw .text("Cannot load the append only file \(path): \(error)") }
            throw .text(
                "Bad file format reading the append only file \(path): \(error). Make a backup of your AOF file, then use "
                    + "redis-check-aof --fix, which drops all later commands. If you have edited the file, keep them with: apus check aof --accept-edits \(manifestPath)"
            )
        }
    }

    /// Cuts off the incomplete end of a part. Fails if this is not the last part, or if `aof-load-truncated` is off.
    private func cut(
        _ path: String,
        to size: Int,
        isLast: Bool,
        _ configuration: Configuration
    ) throws(LoadingFailure) {
        log.warning("!!! Warning: short read while loading the AOF file \(path)!!!")
        guard configuration.loadsTruncatedLog else {
            throw .text(
                "Unexpected end of file reading the append only file \(path). You can make a backup of your AOF file, then "
                    + "use redis-check-aof --fix, or set aof-load-truncated to yes and restart the server"
            )
        }
        guard isLast else { throw .text("The truncated file is not the last file: \(path)") }
        log.warning("AOF \(path) loaded anyway because aof-load-truncated is enabled")
        log.warning("Truncating the AOF \(path) at offset \(size)")
        do {
            let copy = try Files.cut(path, to: size)
            return log.warning("The incomplete end is kept in \(copy)")
        } catch {
            // A full disk is a common cause of an incomplete end, and must not prevent the start.
            log.warning("No copy of the incomplete end can be kept: \(error)")
        }
        guard unsafe truncate(path, size) == 0 else { throw .system(SystemError("truncate \(path)")) }
    }
}
