// The messages of a hand-over that Redis does not have. Each is a MODULE message with words that spaces separate.

enum HandOverMessage: Equatable, Sendable {
    /// Precedes AUTH_REQUEST on the same link.
    case terms(ElectionTerms)
    /// Precedes a vote on the same link, or comes in its place.
    case openVotes([OpenVote])
    case positionQuestion(round: UInt64)
    case position(CopyPosition, round: UInt64)
    /// Asks the owner of the slots whether it still offers them.
    case offerQuestion(SlotTransfer)
    /// The sender offers the slots in the config epoch of its header, or the offer has ended for good.
    case offer(name: NodeID, stands: Bool)

    static let module = ModuleMessage.moduleID("apusowner")
    /// Longer messages are ignored.
    static let greatestByteCount = 1 << 20

    /// Nil if the message belongs to another module, or has a format that this version does not know.
    init?(_ message: ModuleMessage) {
        guard message.module == Self.module, message.payload.count <= Self.greatestByteCount else { return nil }
        let words = String(decoding: message.payload, as: UTF8.self).split(separator: " ")
        let parsed: HandOverMessage? =
            switch (message.type, words.count) {
            case (0, _): ElectionTerms(words: words).map { .terms($0) }
            case (1, _): words.parsed(by: OpenVote.init(word:)).map { .openVotes($0) }
            case (2, 1): UInt64(words[0]).map { .positionQuestion(round: $0) }
            case (3, 2):
                CopyPosition(word: words[1]).flatMap { position in
                    UInt64(words[0]).map { .position(position, round: $0) }
                }
            case (4, 1): SlotTransfer(word: words[0]).map { .offerQuestion($0) }
            case (5, 2):
                NodeID(words[0]).flatMap { name in Bool(String(words[1])).map { .offer(name: name, stands: $0) } }
            default: nil
            }
        guard let parsed else { return nil }
        self = parsed
    }

    var message: ModuleMessage {
        let (type, words): (UInt8, [String]) =
            switch self {
            case .terms(let terms): (0, terms.words)
            case .openVotes(let votes): (1, votes.map(\.word))
            case .positionQuestion(let round): (2, ["\(round)"])
            case .position(let position, let round): (3, ["\(round)", position.word])
            case .offerQuestion(let transfer): (4, [transfer.word])
            case .offer(let name, let stands): (5, ["\(name)", "\(stands)"])
            }
        return ModuleMessage(module: Self.module, type: type, payload: Array(words.joined(separator: " ").utf8))
    }
}
