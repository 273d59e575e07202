// The undecided hand-overs in nodes.conf, as pairs of the line `vars`. Redis and Valkey skip pairs that they do not
// know.

struct HandOverRecord: Equatable, Sendable {
    var openVotes: [OpenVote] = []
    var offersRole = false
    /// Whether this primary may have lost changes in an earlier restart. Its files say nothing about that.
    var lacksChanges = false
    /// The slots that this node has offered, and those that were offered to it.
    var offers: [SlotTransfer] = []
    var imports: [SlotTransfer] = []
    /// The slots that their owner in the file does not claim any more, and to which its epoch does not apply.
    var unclaimed = SlotSet()

    /// The pairs, each with a leading space. Empty if no hand-over is undecided.
    var text: String {
        let pairs =
            openVotes.map { " openVote \($0.word)" } + (offersRole ? [" offer role"] : [])
            + (lacksChanges ? [" lacksChanges 1"] : [])
            + offers.map { " offer \($0.word)" } + imports.map { " transfer \($0.word)" }
        return pairs.joined() + (unclaimed.isEmpty ? "" : " unclaimed \(unclaimed.word)")
    }

    /// Adds a pair, and ignores unknown names. Returns false if the value is invalid.
    mutating func read(_ name: Substring, _ value: Substring) -> Bool {
        switch name {
        case "openVote":
            guard let vote = OpenVote(word: value) else { return false }
            openVotes.append(vote)
        case "lacksChanges": lacksChanges = value != "0"
        case "offer" where value == "role": offersRole = true
        case "offer", "transfer":
            guard let transfer = SlotTransfer(word: value) else { return false }
            if name == "offer" { offers.append(transfer) } else { imports.append(transfer) }
        case "unclaimed":
            guard let slots = SlotSet(word: value) else { return false }
            unclaimed = slots
        default: break
        }
        return true
    }
}
