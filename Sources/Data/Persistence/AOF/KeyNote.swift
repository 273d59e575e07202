// The statistics of a moved key that no command can set. The source sends them after the key:
//
//     CLUSTER SYNCSLOTS CAPA KEY key name number …
//
// Targets ignore the forms of CAPA that they do not know.

public import ApusKeyspace

public enum KeyNote {
    case idleSeconds(Int64)
    case frequency(Int64)
    /// The counts of XADD IDMP in a stream.
    case messages(added: Int64, repeated: Int64)

    /// Returns nil for a note that this version does not know.
    public init?(name: String, numbers: [Int64]) {
        guard numbers.allSatisfy({ $0 >= 0 }) else { return nil }
        switch (name, numbers.count) {
        case ("IDLETIME", 1): self = .idleSeconds(numbers[0])
        case ("FREQ", 1): self = .frequency(numbers[0])
        case ("IDMP", 2): self = .messages(added: numbers[0], repeated: numbers[1])
        default: return nil
        }
    }

    var words: (name: String, numbers: [Int64]) {
        switch self {
        case .idleSeconds(let seconds): ("IDLETIME", [seconds])
        case .frequency(let frequency): ("FREQ", [frequency])
        case .messages(let added, let repeated): ("IDMP", [added, repeated])
        }
    }

    public func apply(to entry: Entry, in keyspace: Keyspace) {
        switch self {
        case .idleSeconds(let seconds): keyspace.setIdleSeconds(Int(seconds), of: entry)
        case .frequency(let frequency): keyspace.setFrequency(UInt8(clamping: frequency), of: entry)
        case .messages(let added, let repeated):
            guard entry.type == .stream else { return }
            StreamValue(entry: entry, keyspace: keyspace).setMessageCounts(added: added, repeated: repeated)
        }
    }
}
