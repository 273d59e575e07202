// The list of voters for `cluster-voters all`. docs/internals/voters.md has the rule for changing it.

/// One version of the list of voters. Of two rolls, the greater one counts.
package struct VoterRoll: Comparable, Sendable {
    /// The epoch that the author of this roll has won.
    private(set) var epoch: UInt64 = 0
    /// The number of changes that the author has made in that epoch.
    private(set) var step: UInt32 = 0
    /// Ascending. If there are none, the primaries with slots vote.
    private(set) var voters: [NodeID] = []

    /// The greatest cluster that gets a roll. All members exchange each version of it.
    static let nodeLimit = 64

    init() {}

    init(epoch: UInt64, step: UInt32 = 0, voters: [NodeID]) {
        (self.epoch, self.step, self.voters) = (epoch, step, voters.sorted())
    }

    package var namesVoters: Bool { !voters.isEmpty }

    /// The next version by the same author; nil if the author needs a new epoch.
    func changed(to voters: [NodeID]) -> VoterRoll? {
        step < .max ? VoterRoll(epoch: epoch, step: step + 1, voters: voters) : nil
    }

    /// The lists that differ from this one in one node, and are nearer to `goal`. Each shares a node with every majority
    /// of this list in each of its own majorities. Additions come first.
    func neighbours(towards goal: [NodeID]) -> [[NodeID]] {
        goal.filter { !voters.contains($0) }.map { voters + [$0] }
            + voters.filter { !goal.contains($0) }.map { leaver in voters.filter { $0 != leaver } }
    }

    package static func < (one: Self, other: Self) -> Bool {
        guard (one.epoch, one.step) == (other.epoch, other.step) else {
            return (one.epoch, one.step) < (other.epoch, other.step)
        }
        // Only an administrator's command can make a second roll with the same version.
        return one.voters.lexicographicallyPrecedes(other.voters)
    }
}

extension VoterRoll {
    /// `<epoch>:<step>:<voter>,…`, in messages and in nodes.conf.
    var word: String { "\(epoch):\(step):" + voters.map(\.description).joined(separator: ",") }

    init?(word: Substring) {
        let fields = word.split(separator: ":", omittingEmptySubsequences: false)
        guard fields.count == 3, let epoch = UInt64(fields[0]), let step = UInt32(fields[1]),
            let voters = fields[2].split(separator: ",").parsed(by: { NodeID($0) }),
            zip(voters, voters.dropFirst()).allSatisfy(<)
        else { return nil }
        self.init(epoch: epoch, step: step, voters: voters)
    }

    /// Reads a pair of a line `vars`, and ignores other names. Returns false if the value is invalid.
    mutating func read(_ name: Substring, _ value: Substring) -> Bool {
        guard name == "voters" else { return true }
        guard let saved = VoterRoll(word: value) else { return false }
        self = saved
        return true
    }
}
