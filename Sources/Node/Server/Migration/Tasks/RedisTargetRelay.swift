// Translates the messages of a `SlotExport` for a target that runs Redis 8.
//
//     export                         relay                         Redis
//     keys, SNAPSHOT-EOF      ──▶    on the second connection ──▶  runs them
//     changes                 ──▶    on the first one         ──▶  runs them
//     REQUEST-PAUSE           ◀──    if the offset is near    ◀──  ACK state offset
//     PAUSED                  ◀─▶    REQUEST-FAILOVER
//     FAILOVER-GRANTED        ──▶    STREAM-EOF               ──▶  takes the slots

internal import ApusCluster
internal import ApusCommands
internal import ApusConfiguration
internal import ApusEngine
internal import ApusLink
internal import ApusPersistence
internal import ApusProtocol
internal import ApusStorage
internal import ApusSystem

/// Thread: `slot-request`.
final class RedisTargetRelay {
    private enum Phase { case sendsSnapshot, sendsChanges, handsOver, hasSentEnd }

    private let migration: SlotMigration
    private let export: Link
    private let changes: Link
    /// Nil until Redis has opened it.
    private var snapshot: Link?
    private let settings: MigrationTaskSettings
    private var phase = Phase.sendsSnapshot
    /// The number of bytes that were queued on `changes`.
    private var offset = 0
    /// When Redis first reported that it has run the changes which had arrived during the snapshot.
    private var caughtUpAt: Int64?
    private var lastAcknowledgement: Int64 = 0

    init(
        _ migration: SlotMigration,
        export: Link,
        changes: Link,
        _ settings: MigrationTaskSettings
    ) {
        (self.migration, self.export, self.changes, self.settings) = (migration, export, changes, settings)
    }

    /// Returns when the migration has ended.
    ///
    /// - Parameter poller: watches `changes` already.
    func run(_ poller: Poller, snapshotChannels: Mailbox<Link>) throws(SlotMigrationFailure) {
        guard poller.watch(export.transport.file, token: 1) else { throw .noDescriptors }
        // Redis takes the slots whenever STREAM-EOF arrives, so it must not arrive after the pause.
        defer { Socket.dropUnsentBytesAtClose(changes.transport.file) }
        var arrived: [Link] = []
        while !migration.current.isFinal, !Lifecycle.hasEndedForThisThread {
            if snapshot == nil { snapshotChannels.takeAll(swapping: &arrived) }
            if let channel = arrived.popLast() {
                guard poller.watch(channel.transport.file, token: 1) else { throw .noDescriptors }
                snapshot = channel
            }
            guard try !step(at: Clock.steadyMilliseconds()), snapshotChannels.prepareToSleep() else { continue }
            for index in 0..<poller.wait(milliseconds: 100) { _ = poller.event(at: index) }
            snapshotChannels.didWake()
        }
    }

    /// Returns whether any bytes have moved.
    private func step(at now: Int64) throws(SlotMigrationFailure) -> Bool {
        var passedCount = 0
        if let snapshot, snapshot.unsentByteCount == 0 || snapshot.isClosed, changes.unsentByteCount == 0 {
            passedCount = export.read()
            passedCount += try export.takeSlotCommands { words, command throws(SlotMigrationFailure) in
                try pass(words, command, snapshot)
            }
        }
        var targetCount = changes.read()
        targetCount += try changes.takeSlotCommands { words, _ in handle(words, at: now) }
        guard changes.unread.count <= Link.portion else { throw .unknownMessage }
        targetCount += changes.flush() + (snapshot?.flush() ?? 0)
        // Redis closes the connections when it has all that it needs of them.
        if changes.isClosed && phase != .hasSentEnd || snapshot?.isClosed == true && phase == .sendsSnapshot {
            throw .lostTarget
        }
        if phase == .sendsChanges, let caughtUpAt, now - caughtUpAt > Int64(settings.catchUpMilliseconds) {
            throw .endlessChanges
        }
        // Redis is silent during the snapshot, so bytes that it takes count as a sign of life, too.
        if targetCount > 0, now - lastAcknowledgement >= 500, export.unsentByteCount == 0 {
            lastAcknowledgement = now
            export.queue(.acknowledgement)
        }
        return passedCount + targetCount + export.flush() > 0
    }

    /// Handles a command of the export.
    private func pass(_ words: Arguments, _ command: Bytes, _ snapshot: Link)
        throws(SlotMigrationFailure)
    {
        switch words.slotMessage.flatMap(SlotMigrationMessage.init(word:)) {
        case .acknowledgement: if phase == .sendsSnapshot { snapshot.queue(Link.emptyLine) }
        case .snapshotEnd:
            snapshot.queue(command)
            phase = .sendsChanges
        case .pause: export.queue(.ownershipRequest)
        case .ownershipGrant:
            changes.queue(ChangeGroup.command(["CLUSTER", "SYNCSLOTS", "STREAM-EOF"]))
            phase = .hasSentEnd
        case .pauseRequest, .ownershipRequest: throw .transition
        // Redis only logs a command that fails, and takes the slots all the same.
        case nil where words[0].isWord("SELECT"):
            guard words.count == 2, words[1].isWord("0") else {
                throw SlotMigrationFailure("The slots have keys outside database 0, and Redis has no other")
            }
        case nil where words[0].isWord("RESTORE") && words.count > 3 && !Self.isForRedis(payload: words[3]):
            throw SlotMigrationFailure("A client has restored a value in a format that Redis cannot read")
        case nil where Self.fieldExpiry(in: words) ?? 0 > RDBVersion.latestFieldExpiry:
            throw SlotMigrationFailure("A hash field expires after the year 4199, which Redis refuses")
        case nil where ["SADDEX", "SPEXPIREAT", "BLESS"].contains(where: { words[0].isWord($0 as StaticString) }):
            throw SlotMigrationFailure("The slots have expiring set members or blessed keys. Move them key by key")
        case nil where phase == .sendsSnapshot: snapshot.queue(command)
        case nil:
            changes.queue(command)
            offset += command.count
        }
    }

    /// Snapshots and changes set the expiries of fields only by `HPEXPIREAT key time` and `HSETEX key PXAT time`.
    private static func fieldExpiry(in words: Arguments) -> Int64? {
        guard words.count > 3 else { return nil }
        return words[0].isWord("HPEXPIREAT")
            ? parseInteger(words[2]) : words[0].isWord("HSETEX") ? parseInteger(words[3]) : nil
    }

    /// A payload ends with its version in two bytes, and a checksum in eight.
    private static func isForRedis(payload: Bytes) -> Bool {
        payload.count >= 10 && payload.word16(at: payload.count - 10) <= RDBVersion.redis88.number
    }

    /// Handles `ACK state offset`, and ignores other commands of Redis.
    private func handle(_ words: Arguments, at now: Int64) {
        guard phase == .sendsChanges, words.count == 5, words.slotMessage == "ACK",
            let confirmed = parseInteger(words[4]), confirmed >= 0
        else { return }
        if caughtUpAt == nil, words[3].text == "wait-stream-eof" { caughtUpAt = now }
        guard Int64(offset) - confirmed <= Int64(settings.pauseByteCount) else { return }
        phase = .handsOver
        export.queue(.pauseRequest)
    }
}
