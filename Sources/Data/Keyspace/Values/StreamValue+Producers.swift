// XADD IDMP. A stream remembers the idempotent ids (*names*) of messages for a while, and does not add a remembered
// message again.

public import ApusProtocol
internal import CApusSystem

/// A message that its producer identifies by a name or by its content.
public struct StreamMessage {
    private enum Name {
        case given(Bytes)
        /// The hash of the fields and values. It does not depend on the order of the fields.
        case fingerprint(UInt64, UInt64)
    }

    public let producer: Bytes
    private let name: Name

    public init(_ name: Bytes, from producer: Bytes) { (self.name, self.producer) = (.given(name), producer) }

    /// - Parameter fields: field, value, field, value, …
    public init(fields: Arguments, from producer: Bytes) {
        let (first, second) = fingerprint(of: fields)
        (name, self.producer) = (.fingerprint(first, second), producer)
    }

    /// Lends the name to `body`.
    public func withName<Result>(_ body: (Bytes) -> Result) -> Result {
        switch name {
        case .given(let bytes): body(bytes)
        case .fingerprint(let first, let second): withWords(first, second, body)
        }
    }
}

extension StreamValue {
    /// The limits for remembered messages. Nil if the stream has never recorded a message and no limits were set.
    public var messageLimits: MessageLimits? { log.producers?.limits }
    public var messageCounts: MessageCounts { log.producers?.counts ?? MessageCounts() }

    /// The number of producers and of all their messages that are remembered at the time `now`.
    public func remembered(at now: Int64) -> (producers: Int, messages: Int) {
        guard let producers = log.producers else { return (0, 0) }
        let cutoff = producers.limits.cutoff(at: now)
        var sum = (producers: 0, messages: 0)
        producers.forEach { producer in
            let count = producer.count(since: cutoff)
            if count > 0 { sum = (sum.producers + 1, sum.messages + count) }
        }
        return sum
    }

    /// Sets how long messages are remembered, and how many of each producer. If a limit changes, all messages are
    /// forgotten.
    public func setMessageLimits(seconds: Int?, count: Int?) {
        let producers = producersInUse()
        var limits = producers.limits
        limits.seconds = seconds ?? limits.seconds
        limits.count = count ?? limits.count
        producers.change(to: limits, memory: memory)
    }

    /// The entry that the message was added as, if it is remembered at the time `now`. The entry may be deleted
    /// already.
    public func entryID(of message: StreamMessage, now: Int64) -> StreamID? {
        guard let producers = log.producers else { return nil }
        journal?.noteProducers(of: self)
        producers.forgetStale(of: message.producer, now: now, memory: memory)
        guard let producer = producers.producer(named: message.producer) else { return nil }
        return message.withName { producer.message(named: $0)?.entry }
    }

    /// Records that the message was added as the entry `id`. It must not be remembered yet.
    public func note(_ message: StreamMessage, as id: StreamID, now: Int64) {
        let producers = producersInUse()
        message.withName {
            producers.note($0, from: message.producer, entry: id, now: now, memory: memory)
        }
        producers.counts.added &+= 1
    }

    /// Counts a message that was sent again.
    public func noteRepetition() { log.producers?.counts.repeated &+= 1 }

    private func producersInUse() -> StreamProducers {
        journal?.noteProducers(of: self)
        if let producers = log.producers { return producers }
        let producers = StreamProducers(keyspace.limits.streamMessages, memory: memory)
        log.producers = producers
        return producers
    }
}

/// Returns a hash that is equal for the same pairs of field and value in any order. Files and replicas get it, so it is
/// the same in every process.
private func fingerprint(of fields: Arguments) -> (UInt64, UInt64) {
    var sum: (UInt64, UInt64) = (0, 0)
    for index in stride(from: 0, to: fields.count, by: 2) {
        let (field, value) = (fields[index], fields[index + 1])
        let pair = unsafe XXH3_128bits_withSeed(value.base, value.count, XXH3_64bits(field.base, field.count))
        sum = (sum.0 &+ pair.low64, sum.1 &+ pair.high64)
    }
    return sum
}

/// Lends two words as sixteen bytes.
private func withWords<Result>(_ first: UInt64, _ second: UInt64, _ body: (Bytes) -> Result) -> Result {
    unsafe withUnsafeBytes(of: (first, second)) { buffer in
        unsafe body(Bytes(base: buffer.baseAddress.unsafelyUnwrapped, count: buffer.count))
    }
}
