// The state of XADD IDMP in one stream, as snapshots and files get it.

internal import ApusProtocol

/// A copy of the limits, counts and remembered messages of a stream. It may contain stale messages.
public struct SavedMessages: Sendable {
    public struct Producer: Sendable {
        public let name: [UInt8]
        /// The idempotent ids with the ids of their entries, the oldest first.
        public let messages: [(name: [UInt8], entry: StreamID)]
    }

    public private(set) var limits = ValueLimits().streamMessages
    public private(set) var counts = MessageCounts()
    public private(set) var producers: [Producer] = []

    /// Creates the state of a stream that has the default limits and no messages.
    public init() {}

    init(_ original: StreamProducers) {
        (limits, counts) = (original.limits, original.counts)
        original.forEach { producer in
            var messages: [(name: [UInt8], entry: StreamID)] = []
            producer.forEach { message in
                messages.append((message.name.array, message.entry))
                return true
            }
            producers.append(Producer(name: producer.name.array, messages: messages))
        }
    }
}

extension StreamValue {
    /// Nil if the stream has never recorded a message and no limits were set.
    public var savedMessages: SavedMessages? { log.producers.map { SavedMessages($0) } }

    /// Sets the counts of messages to those of a file. Call it after `setMessageLimits`.
    public func setMessageCounts(added: Int64, repeated: Int64) {
        log.producers?.counts = MessageCounts(added: added, repeated: repeated)
    }

    /// Whether any group has an entry that XNACK has released.
    public var hasReleasedEntries: Bool { log.hasReleasedEntries }
}

extension StreamLog {
    var hasReleasedEntries: Bool {
        var isFound = false
        forEachGroup { if $0.releasedCount > 0 { isFound = true } }
        return isFound
    }
}
