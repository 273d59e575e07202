// A connection of a slot migration that no worker serves: sends and receives commands without blocking.

internal import ApusCluster
internal import ApusCommands
internal import ApusPersistence
internal import ApusProtocol
internal import ApusStorage
internal import ApusSystem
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
    static let down = SlotMigrationFailure("The target cannot serve the slots: its cluster state is fail")
    static let cancelledOffer = SlotMigrationFailure("The target did not get a majority for the slots in time")
    static let lostTarget = SlotMigrationFailure(
        "Connection lost to target. Check CLUSTER GETSLOTMIGRATIONS on the target node for more information."
    )
    static let slowTarget = SlotMigrationFailure(
        "Too many changes waited for the target (client-output-buffer-limit replica)"
    )
    static let endlessChanges = SlotMigrationFailure("Sync buffer drain timeout")
    static let noDescriptors = SlotMigrationFailure(ClusterError.noDescriptors.text)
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

/// Memory: owns its descriptor. Thread: one at a time.
final class MigrationConnection: @unchecked Sendable {
    /// The number of bytes after which `read` and `takeCommands` stop.
    static let portion = 256 << 10
    /// Redis ignores it, but counts it as a sign of life.
    static let emptyLine = [UInt8(ascii: "\n")]

    let transport: Transport
    private let input = InputBuffer()
    private let output = ReplyBuffer()
    private let requests = RequestBatch()
    private var partial = PartialRequest()
    private(set) var isClosed = false

    init(_ transport: Transport) { self.transport = transport }

    /// Takes over a connection after its handshake.
    convenience init(_ connection: PrimaryConnection) {
        let (transport, received) = connection.release()
        self.init(transport)
        received.withBytes { input.append($0) }
    }

    deinit { transport.close() }

    var unsentByteCount: Int { output.count }
    /// The bytes that `read` has got, and `takeCommands` has not taken.
    var unreadByteCount: Int { input.count }

    func queue(_ message: SlotMigrationMessage) { queue(message.command) }
    func queue(_ command: [UInt8]) { command.withBytes { queue($0) } }
    func queue(_ command: Bytes) { output.append(command) }

    /// Sends as much as the socket takes, and returns the number of bytes.
    @discardableResult
    func flush() -> Int {
        var total = 0
        while !output.isEmpty, !isClosed {
            let bytes = output.unsent
            let count = transport.send(bytes)
            if count > 0 {
                output.didSend(count)
                total += count
            } else if errno == EAGAIN {
                return total
            } else if errno != EINTR {
                _ = read()  // The peer may have told why it has closed the connection.
                isClosed = true
            }
        }
        output.clear()
        return total
    }

    /// Reads from the socket, and returns the number of bytes. If it is less than `portion`, the socket is empty.
    func read() -> Int {
        var total = 0
        while !isClosed, total < Self.portion {
            let count = unsafe input.fill(atMost: 16 << 10) { unsafe transport.receive(into: $0, capacity: $1) }
            if count == 0 || count < 0 && errno != EAGAIN && errno != EINTR { isClosed = true }
            if count < 0, errno == EAGAIN { break }
            total += max(0, count)
        }
        return total
    }

    /// Calls `body` with the words and the bytes of each complete command, until `limit` bytes were taken. Returns the
    /// number of these bytes.
    func takeCommands(
        upTo limit: Int = portion,
        _ body: (Arguments, Bytes) throws(SlotMigrationFailure) -> Void
    ) throws(SlotMigrationFailure) -> Int {
        let (bytes, limits) = (input.bytes, RequestLimits(bulkByteCount: 1 << 40))
        var start = 0
        defer { input.consume(start) }
        while start < min(limit, bytes.count) {
            let (end, stop) = requests.fill(from: bytes, at: start, limits: limits, partial: &partial, atMost: 1)
            if case .failed = stop { throw .command }
            if requests.count > 0 { try body(requests[0], bytes[start..<end]) }
            start = end
            if stop == .incomplete { break }
        }
        return start
    }

    /// Returns the messages that have arrived. Throws the reason if the target has told why it ends the migration.
    func receive() throws(SlotMigrationFailure) -> [SlotMigrationMessage] {
        while read() >= Self.portion {
            guard input.count < 16 * Self.portion else { throw .unknownMessage }
        }
        var messages: [SlotMigrationMessage] = []
        _ = try takeCommands(upTo: .max) { words, _ throws(SlotMigrationFailure) in
            if words.slotMessage == "FINISH", let end = SlotMigrationResult((3..<words.count).map { words[$0].text }) {
                throw SlotMigrationFailure(end.message)
            }
            guard words.count == 3, let word = words.slotMessage else { throw .command }
            guard let message = SlotMigrationMessage(word: word) else { throw .unknownMessage }
            messages.append(message)
        }
        return messages
    }
}

extension Arguments {
    /// The word after CLUSTER SYNCSLOTS, in capitals; nil for other commands.
    var slotMessage: String? {
        count >= 3 && self[0].isWord("CLUSTER") && self[1].isWord("SYNCSLOTS") ? self[2].text.uppercased() : nil
    }
}

/// Sends the snapshot of the slots. Thread: that of the snapshot. The thread of the export sends nothing meanwhile.
final class SlotSnapshotOutput: SnapshotDestination, @unchecked Sendable {
    private let transport: Transport
    private let timeoutMilliseconds: Int32
    let slotTarget: SlotEncoder.Target?
    private(set) var byteCount = 0
    private(set) var failure: SystemError?

    /// - Parameter connection: its descriptor is duplicated, so that it stays valid if the export ends first.
    init(_ connection: Transport, timeoutSeconds: Int, target: SlotEncoder.Target) {
        slotTarget = target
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
