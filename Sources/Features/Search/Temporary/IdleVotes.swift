// Decides when all primaries of a cluster have left a TEMPORARY index unused. It does no I/O.
//
// Each primary publishes its own votes as one shared entry. A vote has a new random number for each idle period. When a
// primary sees the votes of all, and is still idle, it adds their digest to its own vote. If all have the same digest,
// each was idle from its own vote until after the last one. So there was a moment at which all were idle. An outdated or
// missing entry can only delay the decision.
//
//     an entry   for each index: its fingerprint, the number of the vote, and the digest or 0; each with 8 bytes

internal import ApusProtocol

struct IdleVotes: Equatable {
    private struct Vote: Equatable {
        let number: UInt64
        var digest: UInt64 = 0
    }

    /// The name of a node's entry is this and the node's id. Indexes cannot have such names.
    static let namePrefix: [UInt8] = [0] + Array("idle:")

    /// By the fingerprint of the index.
    private var votes: [UInt64: Vote] = [:]

    /// Votes for the idle indexes, and takes back the other votes.
    ///
    /// - Parameters:
    ///   - idle: the number of the present idle period, by the fingerprint of each idle index.
    ///   - others: the votes of all other primaries that have slots.
    init(idle: [UInt64: UInt64], others: [IdleVotes]) {
        for (index, number) in idle {
            let numbers = others.compactMap { $0.votes[index]?.number }
            votes[index] = Vote(
                number: number,
                digest: numbers.count == others.count ? numbers.reduce(number, &+) | 1 : 0
            )
        }
    }

    /// Whether this node has seen the votes of all. Only then can another node decide.
    func isReady(_ index: UInt64) -> Bool { votes[index]?.digest ?? 0 != 0 }

    func isDecided(_ index: UInt64, others: [IdleVotes]) -> Bool {
        isReady(index) && others.allSatisfy { $0.votes[index]?.digest == votes[index]?.digest }
    }

    /// Nil without votes.
    var encoded: [UInt8]? {
        var writer = WireWriter(capacity: 24 * votes.count)
        for (index, vote) in votes.sorted(by: { $0.key < $1.key }) {
            for word in [index, vote.number, vote.digest] { writer.fixed(word, .littleEndian) }
        }
        return votes.isEmpty ? nil : writer.bytes
    }

    init(encoded: [UInt8]?) {
        encoded?.withBytes { bytes in
            for start in stride(from: 0, through: bytes.count - 24, by: 24) {
                votes[bytes.word64(at: start)] = Vote(
                    number: bytes.word64(at: start + 8),
                    digest: bytes.word64(at: start + 16)
                )
            }
        }
    }
}
