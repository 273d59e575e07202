// Sends and receives the messages of a slot migration on a link that no worker serves.

internal import ApusCluster
internal import ApusCommands
internal import ApusLink
internal import ApusProtocol
internal import ApusStorage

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

extension Link {
    /// Redis ignores it, but counts it as a sign of life.
    static let emptyLine = [UInt8(ascii: "\n")]

    func queue(_ message: SlotMigrationMessage) { queue(message.command) }

    /// Like `takeCommands`, but bytes that are no command end the migration.
    func takeSlotCommands(
        upTo limit: Int = portion,
        _ body: (Arguments, Bytes) throws(SlotMigrationFailure) -> Void
    ) throws(SlotMigrationFailure) -> Int {
        guard let byteCount = try takeCommands(upTo: limit, body) else { throw .command }
        return byteCount
    }

    /// Returns the messages that have arrived. Throws the reason if the target has told why it ends the migration.
    func receiveSlotMessages() throws(SlotMigrationFailure) -> [SlotMigrationMessage] {
        while read() >= Self.portion {
            guard unread.count < 16 * Self.portion else { throw .unknownMessage }
        }
        var messages: [SlotMigrationMessage] = []
        _ = try takeSlotCommands(upTo: .max) { words, _ throws(SlotMigrationFailure) in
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
