// The last commands that took long or were large, as SLOWLOG and COMMANDLOG show them.

internal import ApusCommands
public import ApusConfiguration
internal import ApusProtocol

/// The commands of one kind that one worker ran.
public struct CommandLog {
    public enum Kind: String, Sendable {
        case slow
        /// Unlike `slow`, this kind includes the waits of a client.
        case slowRequest = "slow-request"
        case largeRequest = "large-request"
        case largeReply = "large-reply"

        /// The maximum number of entries.
        public func length(in configuration: Configuration) -> Int {
            switch self {
            case .slow, .slowRequest: configuration.slowlogMaxLength
            case .largeRequest: configuration.largeRequestLogLength
            case .largeReply: configuration.largeReplyLogLength
            }
        }
    }

    /// The meaning of an entry in the log of a whole cluster.
    public enum Role: Equatable, Sendable {
        case whole
        /// One shard's part of the command that has this number among those of its client.
        case part(UInt32)
        /// Another node or session has run the same command.
        case copy
    }

    public struct Entry: Sendable {
        public let number: Int64
        public let unixMicroseconds: Int64
        /// Microseconds for a slow command or request, otherwise bytes.
        public let amount: Int64
        public let arguments: [[UInt8]]
        public let address: String
        public let clientName: [UInt8]
        public var role = Role.whole
        /// Names and values in turn. Only a slow request has them.
        public var details: [String] = []
    }

    /// Oldest first.
    public private(set) var entries: [Entry] = []

    mutating func add(_ entry: Entry, keeping limit: Int) {
        entries.append(entry)
        if entries.count > limit { entries.removeFirst(entries.count - limit) }
    }

    /// Returns the arguments for the log, within the limits of `settings`. Texts such as "... (5 more arguments)"
    /// replace the rest.
    static func trimmed(_ arguments: Arguments, hiding secrets: Secrets, _ settings: ExecutionSettings) -> [[UInt8]] {
        let (mostArguments, mostBytes) = (settings.slowlogArgumentCount, settings.slowlogArgumentByteCount)
        var kept: [[UInt8]] = []
        for index in 0..<min(arguments.count, mostArguments) {
            if index == mostArguments - 1, arguments.count > mostArguments {
                kept.append(Array("... (\(arguments.count - mostArguments + 1) more arguments)".utf8))
            } else if secrets.contains(index, of: arguments) {
                kept.append(Array(Secrets.placeholder.description.utf8))
            } else if arguments[index].count > mostBytes {
                let more = "... (\(arguments[index].count - mostBytes) more bytes)"
                kept.append(arguments[index][0..<mostBytes].array + Array(more.utf8))
            } else {
                kept.append(arguments[index].array)
            }
        }
        return kept
    }
}
