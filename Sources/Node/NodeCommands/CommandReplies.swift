// Keeps the parts of COMMAND's replies. They never change, and cluster clients ask for them with each new connection.

internal import ApusCommands
internal import ApusProtocol
internal import Synchronization

/// Thread: any.
final class CommandReplies: Sendable {
    private struct Key: Hashable {
        let command: ObjectIdentifier
        let version: UInt8
    }

    /// An entry holds its command, so that no other object gets the same identity.
    private let entries = Mutex<[Key: (command: Command, reply: [UInt8])]>([:])

    /// Appends the reply that `write` gives for `command`, and calls `write` only the first time.
    func write(_ command: Command, to reply: ReplyBuffer, by write: (ReplyBuffer, Command) -> Void) {
        let key = Key(command: ObjectIdentifier(command), version: reply.version)
        if let kept = entries.withLock({ $0[key]?.reply }) { return kept.withBytes { reply.append($0) } }
        let buffer = ReplyBuffer()
        buffer.version = reply.version
        write(buffer, command)
        let bytes = buffer.unsent.array
        entries.withLock { $0[key] = (command, bytes) }
        bytes.withBytes { reply.append($0) }
    }
}
