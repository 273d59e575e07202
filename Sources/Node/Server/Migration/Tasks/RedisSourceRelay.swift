// Translates a migration from Redis 8 into the messages that a worker expects of a source.
//
//     Redis                          relay                         worker
//     keys, SNAPSHOT-EOF      ──▶    keeps the changes      ──▶    keys
//     changes                 ──▶    when it has caught up  ──▶    changes, SNAPSHOT-EOF
//     pauses writes           ◀──    ACK state offset       ◀──    REQUEST-PAUSE
//     STREAM-EOF              ──▶                           ──▶    PAUSED
//                                    FAILOVER-GRANTED       ◀─▶    REQUEST-FAILOVER
//
// Redis does not tell when it ends its pause. But the pause cannot begin before the first ACK, so the time for taking
// the slots is counted from there.

internal import ApusCluster
internal import ApusConfiguration
internal import ApusLink
internal import ApusProtocol
internal import ApusStorage
internal import ApusSystem

/// Thread: `slot-import`.
final class RedisSourceRelay {
    private enum Phase {
        case catchesUp(since: Int64)
        /// The worker waits for its replicas and its disk.
        case waitsForWorker
        /// Redis pauses writes when a confirmed offset is near its own.
        case confirms
        case hasAllChanges
        case isGranted
    }

    private let migration: SlotMigration
    /// Nil after the end of the snapshot.
    private var snapshot: Link?
    private let changes: Link
    private let worker: Link
    private let settings: MigrationTaskSettings
    private var phase = Phase.catchesUp(since: 0)
    /// The number of bytes of `changes` that were passed to the worker, and the last number that Redis was told.
    private var offset = 0
    private var confirmedOffset: Int?
    private var lastKeepAlive: Int64 = 0

    /// The bytes of changes that are kept during the snapshot. More changes wait in the buffer of Redis.
    private static let backlogByteCount = 64 << 20

    init(
        _ migration: SlotMigration,
        snapshot: Link,
        changes: Link,
        worker: Link,
        _ settings: MigrationTaskSettings
    ) {
        (self.migration, self.snapshot, self.changes, self.worker) = (migration, snapshot, changes, worker)
        self.settings = settings
    }

    /// Returns when the migration has ended.
    func run(_ poller: Poller) throws(SlotMigrationFailure) {
        for connection in [snapshot, changes, worker].compactMap({ $0 }) {
            guard poller.watch(connection.transport.file, token: 1) else { throw .noDescriptors }
        }
        worker.queue(.acknowledgement)
        while !migration.hasEnded, !worker.isClosed, !Lifecycle.hasEndedForThisThread {
            let now = Clock.bootMilliseconds()
            for message in try worker.receiveSlotMessages() { try handle(message, at: now) }
            var movedCount = 0
            if let snapshot {
                if changes.unread.count < Self.backlogByteCount { movedCount += changes.read() }
                if worker.unsentByteCount == 0 { movedCount += try pass(snapshot, at: now) }
            } else if worker.unsentByteCount == 0 {
                movedCount += try passChanges()
            }
            try answerSource(at: now)
            movedCount += worker.flush() + changes.flush()
            if movedCount == 0 { _ = poller.wait(milliseconds: 100) }
        }
    }

    /// Passes on the next keys. Returns 0 if there was nothing to do.
    private func pass(_ snapshot: Link, at now: Int64) throws(SlotMigrationFailure) -> Int {
        let count =
            try snapshot.read()
            + snapshot.takeSlotCommands { words, command in
                // The other messages announce the sizes of slots.
                guard let message = words.slotMessage else { return worker.queue(command) }
                if message == "SNAPSHOT-EOF" { (self.snapshot, phase) = (nil, .catchesUp(since: now)) }
            }
        if count == 0, snapshot.isClosed { throw .lostSource }
        if self.snapshot == nil { snapshot.close() }
        return count
    }

    /// Passes on the next changes. Returns 0 if there was nothing to do.
    private func passChanges() throws(SlotMigrationFailure) -> Int {
        var hasEnd = false
        func pass() throws(SlotMigrationFailure) -> Int {
            let count = try changes.takeSlotCommands { words, command in
                if let message = words.slotMessage {
                    hasEnd = hasEnd || message == "STREAM-EOF"
                } else {
                    worker.queue(command)
                }
            }
            offset += count
            return count
        }
        var count = try pass()
        if count < Link.portion {
            let readCount = changes.read()
            count += try readCount + pass()
            if case .catchesUp = phase, readCount < Link.portion {
                phase = .waitsForWorker
                worker.queue(.snapshotEnd)
            }
        }
        guard hasEnd else { return count }
        guard case .confirms = phase else { throw .transition }
        phase = .hasAllChanges
        worker.queue(.pause)
        return count
    }

    private func handle(_ message: SlotMigrationMessage, at now: Int64) throws(SlotMigrationFailure) {
        switch (message, phase) {
        case (.acknowledgement, _): break
        case (.pauseRequest, .waitsForWorker):
            phase = .confirms
            // The last quarter is left for the claim, which must reach the source during its pause.
            let deadline = now + Int64(settings.pauseMilliseconds) / 4 * 3
            migration.update { $0.takingDeadline = deadline }
        case (.ownershipRequest, .hasAllChanges):
            phase = .isGranted
            worker.queue(.ownershipGrant)
        default: throw .transition
        }
    }

    /// Confirms the offset or shows that this node is alive, and checks the time limits.
    private func answerSource(at now: Int64) throws(SlotMigrationFailure) {
        if case .isGranted = phase { return }
        guard !changes.isClosed else { throw .lostSource }
        switch phase {
        case .catchesUp(let start)
        where snapshot == nil && now - start > max(1000, Int64(settings.catchUpMilliseconds)):
            throw .endlessChanges
        case .confirms where now >= migration.progress.takingDeadline: throw .silence
        case .confirms where confirmedOffset != offset && changes.unsentByteCount == 0:
            confirmedOffset = offset
            changes.queue(ChangeGroup.command(["CLUSTER", "SYNCSLOTS", "ACK", "wait-stream-eof", "\(offset)"]))
        case _ where now - lastKeepAlive >= 1000:
            lastKeepAlive = now
            changes.queue(Link.emptyLine)
        default: break
        }
    }
}
