// The contents of nodes.conf, which a node needs after a restart. +Parsing and +Writing convert them from and to text.

public struct NodesConfiguration: Equatable, Sendable {
    /// One known node. Exactly one entry of a file has the flag `myself`.
    public struct Entry: Equatable, Sendable {
        public var id: NodeID
        public var ip: String
        public var port: UInt16
        public var tlsPort: UInt16
        public var busPort: UInt16
        public var announcement: NodeAnnouncement
        /// Nil in files of Redis 7.0, which has no shard ids.
        public var shard: ShardID?
        public var flags: NodeFlags
        public var primary: NodeID?
        /// Milliseconds since 1970, 0 for none.
        public var pingSent: Int64
        public var pongReceived: Int64
        /// The config epoch of the node, or of its primary if the node is a replica.
        public var configEpoch: UInt64
        public var isConnected: Bool
        public var slots: SlotSet
        /// The slots that are being moved. They are used only in the entry with the flag `myself`.
        public var migrating: [OpenSlot]
        public var importing: [OpenSlot]
    }

    /// A slot that is being moved to or from another node.
    public struct OpenSlot: Equatable, Sendable {
        public var slot: Int
        public var peer: NodeID
    }

    public var entries: [Entry]
    public var currentEpoch: UInt64
    public var lastVoteEpoch: UInt64
    var identity = Identity()
    var handOvers = HandOverRecord()
    var journal = SlotJournal()
    var autopilot = AutopilotRecord()
    var roll = VoterRoll()
    var copies = CopyRecord()
    var timeouts = TimeoutRecord()
    /// The version of Apus that wrote the file; nil for a file without the pairs `apusFormat` and `apusVersion`.
    var serverVersion: String?

    /// The format of the pairs that Apus adds to the lines `vars`. Files that name none have format 1.
    static let format = 1
}

/// The reason why a nodes.conf cannot be read.
public struct NodesConfigurationError: Error, Equatable, Sendable {
    public enum Reason: Equatable, Sendable {
        case tooFewFields(Int)
        case invalidID(String)
        case invalidAddress(String)
        case unknownAttribute(String)
        case invalidAttribute(String)
        case unknownFlag(String)
        case invalidRole(String)
        case invalidPrimary(String)
        case invalidNumber(String, field: String)
        case invalidLinkState(String)
        case invalidSlots(String)
        case slotOwnedTwice(Int)
        case replicaWithSlots
        case duplicateID(NodeID)
        case severalEntriesForMyself
        case noMyself
        case invalidVariable(String, value: String)
        case newerFormat(Int)
    }

    /// The line number, counted from 1. An error about the whole file has the number of the last line.
    public let line: Int
    public let reason: Reason

    public var text: String { "nodes.conf, line \(line): \(reason.text)" }
    public var isNewerFormat: Bool { if case .newerFormat = reason { true } else { false } }
}

extension NodesConfigurationError.Reason {
    fileprivate var text: String {
        switch self {
        case .tooFewFields(let count): "a node has at least 8 fields, here are \(count)"
        case .invalidID(let text): "“\(text)” is not a node id of 40 hexadecimal digits"
        case .invalidAddress(let text): "“\(text)” is not an address ip:port[@busport][,hostname[,key=value…]]"
        case .unknownAttribute(let text): "unknown attribute “\(text)”"
        case .invalidAttribute(let text): "“\(text)” is not an attribute key=value"
        case .unknownFlag(let text): "unknown flag “\(text)”"
        case .invalidRole(let text): "“\(text)” must contain either “master” or “slave”"
        case .invalidPrimary(let text): "“\(text)” is neither a node id nor “-”"
        case .invalidNumber(let text, let field): "“\(text)” is not a number, which the field \(field) needs"
        case .invalidLinkState(let text): "“\(text)” is neither “connected” nor “disconnected”"
        case .invalidSlots(let text): "“\(text)” is not a slot, a range of slots or an open slot"
        case .slotOwnedTwice(let slot): "slot \(slot) has an owner already"
        case .replicaWithSlots: "a replica owns slots"
        case .duplicateID(let id): "node \(id) stands here a second time"
        case .severalEntriesForMyself: "a second node is “myself”"
        case .noMyself: "no node is “myself”"
        case .invalidVariable(let name, let value): "“\(value)” is not a valid value of \(name)"
        case .newerFormat(let format):
            "its format \(format) is newer than \(NodesConfiguration.format), the newest that this version of Apus reads. "
                + "Use the version that wrote the file, or a later one"
        }
    }
}
