// Sends a snapshot of all data to replicas that cannot continue with the change log alone.

internal import ApusConfiguration
internal import ApusEngine
internal import ApusPersistence
internal import ApusProtocol
internal import ApusStorage
internal import ApusSystem
internal import Glibc
internal import Synchronization

/// The connection of a replica that needs a snapshot.
///
/// Memory: owns a duplicate of the socket's descriptor, so that it stays valid if the worker closes the client. Thread:
/// any.
final class SnapshotReceiver: Sendable {
    let clientID: Int64
    let worker: Int
    let understandsEndMark: Bool
    let reader: DumpReader
    /// Whether the snapshot is announced with the replication ID and offset, as for PSYNC but not for SYNC.
    let wantsPosition: Bool
    let wantsOnlySnapshot: Bool
    /// Whether the connection has failed or was closed.
    let isLost = Atomic<Bool>(false)
    /// Whether the snapshot has begun, and the replica was added to the readers of the change log.
    let hasBegun = Atomic<Bool>(false)
    private let transport: Transport
    /// Whether the snapshot's thread is using the connection.
    private let isTaken = Mutex(false)

    init(_ session: Session, _ transport: Transport, _ replica: Replica, wantsPosition: Bool) {
        (clientID, worker, self.wantsPosition) = (session.id, session.worker, wantsPosition)
        (understandsEndMark, wantsOnlySnapshot) = (replica.understandsEndMark, replica.wantsOnlySnapshot)
        reader = replica.wantsOnlySnapshot || !wantsPosition ? .file : replica.reader
        self.transport = transport.duplicate()
    }

    deinit { if transport.file >= 0 { close(transport.file) } }

    /// Sends an empty line, unless the connection is taken. The replica would otherwise give up after `repl-timeout`.
    func keepAlive() {
        isTaken.withLock { if !$0 { transport.offer("\n") } }
    }

    func setTaken(_ isTaken: Bool) { self.isTaken.withLock { $0 = isTaken } }

    /// Ends the connection, also if the snapshot's thread is waiting to send.
    func disconnect() {
        isLost.store(true, ordering: .relaxed)
        transport.shutDown()
    }

    /// Sends all of `bytes`. The replica is lost if it has gone, or if it takes nothing for `seconds`.
    func send(_ bytes: Bytes, seconds: Int) {
        do throws(SystemError) {
            try transport.sendAll(bytes, milliseconds: Int32(clamping: seconds * 1000))
        } catch {
            disconnect()
        }
    }
}

/// One snapshot for one or several replicas. The snapshot is usually streamed to their sockets. If a replica must know
/// the size in advance, or with `repl-diskless-sync no`, the snapshot is written to a file first.
///
/// A save can take the snapshot instead of `start`.
final class SnapshotDelivery: SaveFollower {
    private struct Position {
        let history: String
        let offset: Int64
    }

    private let replication: Replication
    private let configuration: Configuration
    private let receivers: [SnapshotReceiver]
    /// Where the change log continues after the snapshot.
    private let position = Mutex<Position?>(nil)
    /// A descriptor of the file that a save writes; −1 if there is none. `sendSavedFile` closes it.
    private let savedFile = Atomic<Int32>(-1)

    init(to receivers: [SnapshotReceiver], _ replication: Replication, _ configuration: Configuration) {
        (self.receivers, self.replication, self.configuration) = (receivers, replication, configuration)
    }

    /// Takes a snapshot for the replicas alone. The caller has reserved it.
    func start() {
        replication.log.notice("Starting BGSAVE for SYNC with target: replicas sockets")
        replication.log.notice("Background RDB transfer started by pid \(getpid())")
        replication.isSendingSnapshot = true
        // A backup has precedence, because its program does not ask again.
        let reader = (receivers.first { $0.reader == .file } ?? receivers[0]).reader
        let thread = SnapshotThread(replication.storage, configuration, for: reader) { [self] in
            ReplicaOutput(receivers, replication, configuration) { [self] in announcement }
        }
        thread.start(
            atStart: { [self] executor in begin(executor, for: reader) },
            atEnd: { [self] result in
                replication.isSendingSnapshot = false
                replication.storage.releaseSnapshot()
                end(result)
            }
        )
    }

    /// Keeps the file of a save readable, even if a later save replaces it.
    func keepOpen(_ file: ReplacementFile) {
        replication.log.notice("The waiting replicas will get the file of this save")
        savedFile.store(fcntl(file.file, F_DUPFD_CLOEXEC, 0), ordering: .relaxed)
    }

    /// Sends the file of a save, and returns when it is sent. If the save has failed, disconnects the replicas.
    ///
    /// - Parameter result: the size of the file, or the reason why there is none.
    func sendSavedFile(after result: Result<Int, SystemError>) {
        let file = savedFile.exchange(-1, ordering: .relaxed)
        guard file >= 0 else { return end(.failure(SystemError("open the saved file", code: EBADF))) }
        guard case .success(let byteCount) = result else {
            close(file)
            return end(result)
        }
        let output = ReplicaOutput(receivers, replication, configuration, saved: (file, byteCount)) { [self] in
            announcement
        }
        output.begin()
        do throws(SystemError) {
            try output.complete()
            end(result)
        } catch {
            end(.failure(error))
        }
    }

    func begin(_ executor: Executor) { begin(executor, for: .file) }

    /// Runs at the moment of the snapshot, with all partitions locked.
    private func begin(_ executor: Executor, for reader: DumpReader) {
        checkReaders(ofSnapshotFor: reader, DumpContents(executor.call))
        let log = replication.storage.changeLog
        log.keep(executor)
        log.selectAgain()
        let offset = log.endOffset
        position.withLock { $0 = Position(history: log.history.id, offset: offset) }
        for receiver in receivers {
            log.addReader(receiver.clientID, from: offset, worker: receiver.worker)
            receiver.hasBegun.store(true, ordering: .releasing)
        }
        replication.announceOpenSlots()
    }

    /// Disconnects the replicas that need another RDB version than the snapshot has. They ask again, and get their own.
    private func checkReaders(ofSnapshotFor reader: DumpReader, _ contents: DumpContents) {
        let version = reader.version(configuration, for: contents)
        for receiver in receivers {
            let needed = receiver.reader.version(configuration, for: contents)
            if needed != version {
                replication.log.notice("A replica needs the RDB version \(needed.number), and gets a later snapshot")
                receiver.disconnect()
            } else if contents.versionOfTypes == .redis812 {
                replication.log.notice(
                    "The snapshot has expiring set members or blessed keys, so replicas need Apus 1.3 or Redis 8.12"
                )
            } else if contents.versionOfTypes != nil {
                replication.log.notice("The snapshot has types of Redis 8.8, so replicas must be Apus or that version")
            } else if contents.hasVolatileFields, receiver.reader == .redis || receiver.reader == .valkey8 {
                replication.log.notice("The snapshot has expiring hash fields, so replicas need Redis 7.4 or Valkey 9")
            }
        }
    }

    private var announcement: String {
        position.withLock { position in position.map { "+FULLRESYNC \($0.history) \($0.offset)\r\n" } ?? "" }
    }

    private func end(_ result: Result<Int, SystemError>) {
        let offset = position.withLock { $0?.offset } ?? 0
        var isComplete = false
        switch result {
        case .success(let byteCount):
            isComplete = true
            replication.log.notice("Background RDB transfer terminated with success, \(byteCount) bytes")
        case .failure(let error): replication.log.warning("Background RDB transfer error: \(error)")
        }
        for receiver in receivers {
            replication.core.post(
                .perform { [isComplete, host = replication.host] executor in
                    let isComplete = isComplete && !receiver.isLost.load(ordering: .relaxed)
                    host.snapshotWasSent(to: receiver.clientID, from: offset, isComplete: isComplete, executor)
                },
                to: receiver.worker
            )
        }
    }
}

/// Writes an RDB file to the sockets of replicas. Thread: one at a time.
final class ReplicaOutput: SnapshotDestination {
    private var receivers: [SnapshotReceiver]
    private let replication: Replication
    /// Returns the line that announces the snapshot. It is known from `begin` on.
    private let announcement: () -> String
    private let timeoutSeconds: Int
    /// 40 random characters, which stand after the RDB file if its size was not known at the beginning.
    private let endMark = Array(randomID().utf8)
    /// The file that contains the snapshot before it is sent, if `usesFile`. A temporary file is unlinked at once.
    private var file: Int32 = -1
    private let usesFile: Bool

    private(set) var byteCount = 0
    private(set) var failure: SystemError?

    /// - Parameter saved: a file that already contains the whole snapshot. The output closes the descriptor.
    init(
        _ receivers: [SnapshotReceiver],
        _ replication: Replication,
        _ configuration: Configuration,
        saved: (file: Int32, byteCount: Int)? = nil,
        _ announcement: @escaping () -> String
    ) {
        (self.receivers, self.replication, self.announcement) = (receivers, replication, announcement)
        timeoutSeconds = configuration.replicationTimeoutSeconds
        usesFile = saved != nil || !configuration.isReplicationDiskless || receivers.contains { !$0.understandsEndMark }
        if let saved { (file, byteCount) = (saved.file, saved.byteCount) }
        guard usesFile, saved == nil else { return }
        let path = "\(configuration.directory)/temp-sync-\(getpid()).rdb"
        file = unsafe open(path, O_CREAT | O_TRUNC | O_RDWR | O_CLOEXEC, 0o600)
        if file < 0 { failure = SystemError("open \(path)") } else { Files.remove(path) }
    }

    deinit { if file >= 0 { close(file) } }

    func write(_ bytes: Bytes) {
        guard failure == nil else { return }
        byteCount += bytes.count
        guard usesFile else { return send(bytes) }
        dropLostReceivers()
        do throws(SystemError) { try Files.write(bytes, to: file) } catch { failure = error }
    }

    func begin() {
        guard failure == nil else { return }
        let announcement = Array(announcement().utf8)
        for receiver in receivers where receiver.wantsPosition {
            receiver.setTaken(true)
            announcement.withBytes { receiver.send($0, seconds: timeoutSeconds) }
            receiver.setTaken(false)
        }
        if !usesFile { beginTransfer("$EOF:\(String(decoding: endMark, as: UTF8.self))\r\n") }
    }

    func complete() throws(SystemError) {
        if usesFile { sendFile() } else { endMark.withBytes { send($0) } }
        if let failure { throw failure }
    }

    private func sendFile() {
        guard failure == nil else { return }
        // As in Redis, a replica that gets its snapshot without a file is shown as waiting until the end.
        for receiver in receivers { replication.change(receiver.clientID) { $0.phase = .receivesSnapshot } }
        beginTransfer("$\(byteCount)\r\n")
        lseek(file, 0, SEEK_SET)
        var buffer = [UInt8](repeating: 0, count: 256 << 10)
        while failure == nil {
            let count = unsafe buffer.withUnsafeMutableBytes { unsafe read(file, $0.baseAddress, $0.count) }
            if count == 0 { return }
            if count > 0 {
                buffer.withBytes { send($0[0..<count]) }
            } else if errno != EINTR {
                failure = SystemError("read")
            }
        }
    }

    private func beginTransfer(_ header: String) {
        for receiver in receivers { receiver.setTaken(true) }
        Array(header.utf8).withBytes { send($0) }
    }

    /// Sends to all replicas, and drops those whose connection fails or times out.
    private func send(_ bytes: Bytes) {
        for receiver in receivers { receiver.send(bytes, seconds: timeoutSeconds) }
        dropLostReceivers()
        replication.sentBytes.add(bytes.count * receivers.count, ordering: .relaxed)
    }

    private func dropLostReceivers() {
        receivers.removeAll { $0.isLost.load(ordering: .relaxed) }
        if receivers.isEmpty { failure = SystemError("sending to replicas", code: EPIPE) }
    }
}
