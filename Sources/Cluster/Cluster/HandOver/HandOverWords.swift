// The words for the values of a hand-over, in messages and in nodes.conf. Each parser returns nil for an invalid word.
//
//     slots      0-10,12
//     transfer   <name>:<source epoch>:<end of the keys>:<slots>
//     open vote  <epoch>:<candidate>:<shard>[/<transfer>]…
//     position   <standing>:<history>:<epoch>:<offset>
//     terms      <epoch> <reason> <shard> :<known epoch>:… :<declined name>:… [<transfer>]…

import ApusProtocol

extension SlotSet {
    package var word: String { ranges.map(SlotSet.text(of:)).joined(separator: ",") }

    /// The ranges must ascend, which bounds the work.
    package init?(word: Substring) {
        self.init()
        var least = 0
        for range in word.fields(separatedBy: ",") {
            guard let ends = range.fields(separatedBy: "-").parsed(by: { Int($0) }), ends.count <= 2,
                let first = ends.first, let last = ends.last, least <= first, first <= last, last < slotCount
            else { return nil }
            for slot in first...last { insert(slot) }
            least = last + 1
        }
    }
}

extension SlotTransfer {
    var word: String { "\(name):\(sourceEpoch):\(keysEnd):\(slots.word)" }

    init?(word: Substring) {
        let fields = word.fields(separatedBy: ":")
        guard fields.count == 4, let name = NodeID(fields[0]), let epoch = UInt64(fields[1]),
            let keysEnd = UInt64(fields[2]), let slots = SlotSet(word: fields[3])
        else { return nil }
        self.init(name: name, slots: slots, sourceEpoch: epoch, keysEnd: keysEnd)
    }
}

extension OpenVote {
    var word: String { (["\(epoch):\(candidate):\(shard)"] + transfers.map(\.word)).joined(separator: "/") }

    init?(word: Substring) {
        let parts = word.fields(separatedBy: "/")
        let fields = parts[0].fields(separatedBy: ":")
        guard fields.count == 3, let epoch = UInt64(fields[0]), let candidate = NodeID(fields[1]),
            let shard = NodeID(fields[2]), let transfers = parts.dropFirst().parsed(by: SlotTransfer.init(word:))
        else { return nil }
        self.init(epoch: epoch, candidate: candidate, shard: ShardID(shard), transfers: transfers)
    }
}

extension CopyPosition {
    var word: String { "\(standing.rawValue):\(history):\(epoch):\(offset)" }

    init?(word: Substring) {
        let fields = word.fields(separatedBy: ":")
        guard fields.count == 4, let standing = Standing(rawValue: String(fields[0])),
            let numbers = fields.dropFirst().parsed(by: { UInt64($0) })
        else { return nil }
        self.init(standing: standing, history: numbers[0], epoch: numbers[1], offset: numbers[2])
    }
}

extension ElectionTerms {
    var words: [String] {
        func list(_ items: [some CustomStringConvertible]) -> String {
            ":" + items.map(\.description).joined(separator: ":")
        }
        return ["\(epoch)", reason.rawValue, "\(shard)", list(knownEpochs), list(declined)] + transfers.map(\.word)
    }

    init?(words: [Substring]) {
        guard words.count >= 5, let epoch = UInt64(words[0]), let reason = Reason(rawValue: String(words[1])),
            let shard = NodeID(words[2]), let known = words[3].split(separator: ":").parsed(by: { UInt64($0) }),
            known.count <= Self.knownEpochLimit,
            let declined = words[4].split(separator: ":").parsed(by: { NodeID($0) }),
            let transfers = words[5...].parsed(by: SlotTransfer.init(word:))
        else { return nil }
        self.init(
            epoch: epoch,
            reason: reason,
            shard: ShardID(shard),
            transfers: transfers,
            knownEpochs: known,
            declined: declined
        )
    }
}

extension Substring {
    /// The parts between separators, including empty ones. There is at least one.
    fileprivate func fields(separatedBy separator: Character) -> [Substring] {
        split(separator: separator, omittingEmptySubsequences: false)
    }
}

extension Collection<Substring> {
    /// The values of all words; nil if one is invalid.
    func parsed<Value>(by parse: (Substring) -> Value?) -> [Value]? {
        let values = compactMap(parse)
        return values.count == count ? values : nil
    }
}
