// Receives the RDB file of a full resynchronization, and stores it on the disk or loads it directly.

internal import ApusConfiguration
internal import ApusLink
internal import ApusProtocol
internal import ApusStorage
internal import ApusSystem
internal import Glibc
internal import Synchronization

/// Thread: that of the link.
struct IncomingSnapshot {
    private let download: SnapshotDownload
    private let link: PrimaryLink
    private let configuration: Configuration

    init(on connection: BlockingLink, _ link: PrimaryLink, _ configuration: Configuration) throws(LinkError) {
        download = try SnapshotDownload(on: connection)
        self.link = link
        self.configuration = configuration
        link.replication.changeStatus(link) {
            $0.snapshotByteCount = download.byteCount ?? -1
            $0.receivedByteCount = 0
        }
    }

    func keepAlive() { download.keepAlive() }

    /// Loads the keys while they arrive.
    ///
    /// - Parameters:
    ///   - isStaged: whether they are stored beside the present data.
    ///   - onPiece: called before each piece is loaded. It throws to give up.
    func load(isStaged: Bool, onPiece: () throws(LinkError) -> Void = { () throws(LinkError) in }) throws(LinkError) {
        let keys = KeyLoader(link.storage, keepsExpired: true, isStaged: isStaged)
        defer { keys.waitForWorkers() }
        let loader = DumpLoader("the primary's snapshot", into: keys, link.storage, configuration)
        link.storage.loading.withLock { $0.totalBytes = download.byteCount ?? 0 }
        try receive { (bytes) throws(LinkError) in
            download.keepAlive()
            try onPiece()
            do throws(LoadingFailure) { try loader.append(bytes) } catch { throw .loading(error) }
        }
        do throws(LoadingFailure) { try loader.finish() } catch { throw .loading(error) }
    }

    /// Writes the snapshot to a file that can replace the RDB file.
    func store() throws(LinkError) -> ReplacementFile {
        let name = "temp-\(getpid()).\(Clock.unixMilliseconds()).rdb"
        let file = ReplacementFile(configuration.dumpPath, temporaryName: name, listedIn: link.storage.incompleteFiles)
        // With another mode, the failure must not affect a later change to `swapdb`, which may have room for both.
        let isFallback = configuration.snapshotLoading == .besideOldData
        defer { if isFallback, file.failure != nil { link.fallbackLoading.withLock { $0 = .withoutFile } } }
        try receive { (bytes) throws(LinkError) in
            file.write(bytes)
            if let failure = file.failure { throw .system(failure) }
        }
        if let failure = file.failure { throw .system(failure) }
        return file
    }

    /// Loads the result of `store`.
    func load(_ file: ReplacementFile) throws(LinkError) {
        let keys = KeyLoader(link.storage, keepsExpired: true)
        do throws(LoadingFailure) {
            try DumpLoader(file.temporaryPath, into: keys, link.storage, configuration).load(
                file.file,
                download.keepAlive
            )
        } catch {
            throw .loading(error)
        }
    }

    /// Keeps the result of `store` as the RDB file, unless `rdb-del-sync-files` applies.
    func keep(_ file: ReplacementFile) {
        let isPersistent = configuration.isAppendOnly || !configuration.savePoints.isEmpty
        guard isPersistent || !configuration.deletesSyncFiles else { return file.discard() }
        do throws(SystemError) { try file.complete() } catch {
            link.log.warning("The snapshot cannot be kept as the RDB file: \(error)")
        }
    }

    private func receive(_ body: (Bytes) throws(LinkError) -> Void) throws(LinkError) {
        let replication = link.replication
        while let bytes = try download.nextPiece() {
            guard link.isCurrent else { throw .stopped }
            let now = Clock.steadyMilliseconds()
            replication.receivedBytes.add(bytes.count, ordering: .relaxed)
            replication.changeStatus(link) { status in
                status.receivedByteCount += bytes.count
                status.lastContact = now
            }
            try body(bytes)
        }
    }
}
