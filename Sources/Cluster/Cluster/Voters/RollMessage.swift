// The MODULE message in which nodes exchange their `VoterRoll`.

struct RollMessage: Equatable, Sendable {
    let roll: VoterRoll
    /// Whether the receiver must answer with its own roll.
    let isQuestion: Bool
    /// The results of all elections that the sender knows. Nil in a question, and while an election is undecided there.
    var results: String?

    static let module = ModuleMessage.moduleID("apusvoter")
    /// Longer messages are ignored.
    static let greatestByteCount = 1 << 20

    var message: ModuleMessage {
        let text = roll.word + (results.map { " \($0)" } ?? "")
        return ModuleMessage(module: Self.module, type: isQuestion ? 0 : 1, payload: Array(text.utf8))
    }
}

extension RollMessage {
    /// Nil if the message belongs to another module, or has a format that this version does not know.
    init?(_ message: ModuleMessage) {
        guard message.module == Self.module, message.type <= 1, message.payload.count <= Self.greatestByteCount else {
            return nil
        }
        let words = String(decoding: message.payload, as: UTF8.self).split(separator: " ")
        guard (1...2).contains(words.count), let roll = VoterRoll(word: words[0]) else { return nil }
        self.init(roll: roll, isQuestion: message.type == 0, results: words.dropFirst().first.map(String.init))
    }
}
