// Writes the keys of moving slots as commands, in the forms with which the target keeps the most of each value.

public import ApusKeyspace
public import ApusProtocol

/// Encodes keys sequentially, and passes the bytes to `output` in pieces.
public struct SlotEncoder {
    /// The server that gets the slots.
    public enum Target: Sendable { case apus, redis8, valkey }

    private var base: AOFBaseEncoder
    private let target: Target
    /// The parts of a large stream that waits to be written as one payload; nil if parts are written at once.
    private var kept: (parts: [CopiedPart], byteCount: Int)?

    /// A larger stream is written as commands, so that neither node needs much memory for it.
    private static let longestPayload = 64 << 20

    public init(for target: Target, output: @escaping (Bytes) -> Void) {
        self.target = target
        base = AOFBaseEncoder(logOffset: nil, writesProducers: target != .valkey, output: output)
    }

    /// The version of the payloads for streams with groups, whose commands Redis and Valkey would not restore in full.
    /// Nil for Apus, whose replicas may be unable to read such payloads.
    private var streamVersion: RDBVersion? { target == .apus ? nil : target == .redis8 ? .redis88 : .valkey8 }

    public mutating func begin(database: Int) { base.begin(database: database) }

    /// Writes the next key of the current database.
    public mutating func write(_ entry: Entry, in keyspace: Keyspace) {
        let stream = entry.type == .stream ? StreamValue(entry: entry, keyspace: keyspace) : nil
        if let version = streamVersion, let stream, stream.groupCount > 0 {
            let payload = DumpPayload.encode(entry, in: keyspace, version: version)
            return base.write(payload: payload, entry.key, expiry: entry.expiry, isBlessed: entry.isBlessed)
        }
        base.write(entry, in: keyspace)
        writeNotes(entry.key, keyspace.savedAccess(of: entry), stream?.messageCounts)
    }

    /// Begins a large value. Its elements follow in parts.
    public mutating func begin(_ value: CopiedValue) {
        if streamVersion != nil, value.stream?.hasGroups == true { kept = ([], 0) } else { base.begin(value) }
    }

    /// Writes the next elements of a large value.
    public mutating func write(_ part: CopiedPart, of value: CopiedValue) {
        guard var (parts, byteCount) = kept.take() else { return base.write(part, of: value) }
        parts.append(part)
        byteCount += part.byteCount
        guard byteCount > Self.longestPayload else { return kept = (parts, byteCount) }
        base.begin(value)
        for part in parts { base.write(part, of: value) }
    }

    /// Completes a large value.
    public mutating func end(_ value: CopiedValue) {
        if let parts = kept.take()?.parts, let version = streamVersion {
            let payload = DumpPayload.encode(value, parts, version: version)
            return value.key.withBytes {
                base.write(payload: payload, $0, expiry: value.expiry, isBlessed: value.isBlessed)
            }
        }
        base.end(value)
        value.key.withBytes { writeNotes($0, value.access, value.stream?.messages?.counts) }
    }

    public consuming func finish() { base.finish() }

    private mutating func writeNotes(_ key: Bytes, _ access: SavedAccess?, _ counts: MessageCounts?) {
        guard target == .apus else { return }
        if let counts, counts.added != 0 || counts.repeated != 0 {
            base.write(KeyNote.messages(added: counts.added, repeated: counts.repeated), about: key)
        }
        switch access {
        case .idleSeconds(let seconds): base.write(.idleSeconds(Int64(seconds)), about: key)
        case .frequency(let frequency): base.write(.frequency(Int64(frequency)), about: key)
        case nil: break
        }
    }
}
