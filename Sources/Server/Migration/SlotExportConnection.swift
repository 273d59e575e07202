// The connection of a slot migration on the source: sends commands, and receives the messages of the target.

internal import ApusCluster
internal import ApusCommands
internal import ApusProtocol
internal import Glibc

/// The reason why a migration failed, as CLUSTER GETSLOTMIGRATIONS shows it.
struct SlotMigrationFailure: Error {
    let message: String

    init(_ message: String) { self.message = message }

    static let command = SlotMigrationFailure(
        "Failed to process command during slot migration. Check logs for more information"
    )
    static let transition = SlotMigrationFailure("Unexpected state machine transition")
    static let unknownMessage = SlotMigrationFailure("Unknown SYNCSLOTS subcommand used")
    static let silence = SlotMigrationFailure("Timed out after too long with no interaction")
    static let lostSlots = SlotMigrationFailure("Slots are no longer owned by source node")
    static let unconfirmed = SlotMigrationFailure("The replicas or the disk did not confirm the keys in time")
    static let cancelledOffer = SlotMigrationFailure("The target did not get a majority for the slots in time")
    static let lostTarget = SlotMigrationFailure(
        "Connection lost to target. Check CLUSTER GETSLOTMIGRATIONS on the target node for more information."
    )
    static let slowTarget = SlotMigrationFailure(
        "Too many changes waited for the target (client-output-buffer-limit replica)"
    )
    static let lostSource = SlotMigrationFailure(
        "Connection lost to source. Check CLUSTER GETSLOTMIGRATIONS on the source node for more information."
    )
}

extension SlotMigrationMessage {
    /// The command that sends the message.
    var command: [UInt8] { ChangeGroup.command(["CLUSTER", "SYNCSLOTS", rawValue]) }

    /// The command that offers the slots: `FAILOVER-GRANTED <config epoch of the source> [READS]`.
    static func grant(in epoch: UInt64, allowsReads: Bool) -> [UInt8] {
        ChangeGroup.command(
            ["CLUSTER", "SYNCSLOTS", ownershipGrant.rawValue, "\(epoch)"] + (allowsReads ? ["READS"] : [])
        )
    }
}

/// Memory: owns its descriptor. Thread: one.
final class SlotExportConnection {
    let transport: Transport
    private let input = InputBuffer()
    private let output = ReplyBuffer()
    private let requests = RequestBatch()
    private var partial = PartialRequest()
    private(set) var isClosed = false

    init(_ transport: Transport, received: [UInt8]) {
        self.transport = transport
        received.withBytes { input.append($0) }
    }

    deinit { transport.close() }

    var unsentByteCount: Int { output.count }

    func queue(_ message: SlotMigrationMessage) { queue(message.command) }
    func queue(_ command: [UInt8]) { command.withBytes { output.append($0) } }

    /// Sends as much as the socket takes.
    func flush() {
        while !output.isEmpty, !isClosed {
            let bytes = output.unsent
            let count = transport.send(bytes)
            if count > 0 {
                output.didSend(count)
            } else if errno == EAGAIN {
                return
            } else if errno != EINTR {
                isClosed = true
            }
        }
        output.clear()
    }

    /// Returns the messages that have arrived.
    func receive() throws(SlotMigrationFailure) -> [SlotMigrationMessage] {
        while !isClosed {
            let count = unsafe input.fill(atMost: 4096) { unsafe transport.receive(into: $0, capacity: $1) }
            if count == 0 || count < 0 && errno != EAGAIN && errno != EINTR { isClosed = true }
            if count < 0, errno == EAGAIN { break }
        }
        var messages: [SlotMigrationMessage] = []
        while !input.isEmpty {
            let (end, stop) = requests.fill(from: input.bytes, at: 0, limits: RequestLimits(), partial: &partial)
            for index in 0..<requests.count { messages.append(try Self.message(requests[index])) }
            input.consume(end)
            if case .failed = stop { throw .command }
            if end == 0 || stop == .incomplete { break }
        }
        return messages
    }

    private static func message(_ words: Arguments) throws(SlotMigrationFailure) -> SlotMigrationMessage {
        guard words.count == 3, words[0].isWord("CLUSTER"), words[1].isWord("SYNCSLOTS") else { throw .command }
        guard let message = SlotMigrationMessage(word: words[2].text) else { throw .unknownMessage }
        return message
    }
}

/// Sends the snapshot of the slots. Thread: that of the snapshot. The thread of the export sends nothing meanwhile.
final class SlotSnapshotOutput: SnapshotDestination, @unchecked Sendable {
    private let transport: Transport
    private let timeoutMilliseconds: Int32
    private(set) var byteCount = 0
    private(set) var failure: SystemError?

    /// - Parameter connection: its descriptor is duplicated, so that it stays valid if the export ends first.
    init(_ connection: Transport, timeoutSeconds: Int) {
        transport = connection.duplicate()
        timeoutMilliseconds = Int32(clamping: timeoutSeconds * 1000)
        if transport.file < 0 { failure = SystemError("dup") }
    }

    deinit { if transport.file >= 0 { close(transport.file) } }

    func write(_ bytes: Bytes) {
        guard failure == nil else { return }
        byteCount += bytes.count
        do throws(SystemError) {
            try transport.sendAll(bytes, milliseconds: timeoutMilliseconds)
        } catch {
            failure = error
        }
    }

    func complete() throws(SystemError) { if let failure { throw failure } }
}
