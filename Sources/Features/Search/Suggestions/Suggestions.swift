// The value of a key of the type trietype0: texts with scores, for completing what a user has begun to type.
//
// In RDB files, a count is followed by each text, its score, from encoding 1 on its payload, and from encoding 2 on a
// count that only indexes use. Texts and payloads end with a zero.

internal import ApusKeyspace
internal import ApusPersistence
internal import ApusProtocol

struct Suggestions {
    struct Suggestion {
        let text: [UInt8]
        let lowered: [UInt8]
        var score: Float
        var payload: [UInt8]

        init(_ text: [UInt8], score: Float = 0, payload: [UInt8] = []) {
            let lowered = text.lowered
            self.text = text
            self.lowered = lowered == text ? text : lowered
            self.score = score
            self.payload = payload
        }

        fileprivate var usedBytes: Int {
            48 + text.usedBytes + payload.usedBytes + (lowered == text ? 0 : lowered.usedBytes)
        }

        fileprivate func precedes(_ other: Suggestion) -> Bool {
            lowered == other.lowered
                ? text.lexicographicallyPrecedes(other.text) : lowered.lexicographicallyPrecedes(other.lowered)
        }
    }

    private static let longestChunk = 256

    /// Sorted. No chunk is empty.
    private(set) var chunks: [[Suggestion]] = []
    private(set) var count = 0
    private(set) var usedBytes = 0

    init() {}

    /// The place of the first suggestion that is not before `wanted`, or the end of the last chunk.
    private func place(of wanted: Suggestion) -> (chunk: Int, index: Int, isFound: Bool) {
        guard !chunks.isEmpty else { return (0, 0, false) }
        let chunk = (0..<chunks.count - 1).partitioningIndex { chunks[$0].last?.precedes(wanted) == false }
        let index = chunks[chunk].indices.partitioningIndex { !chunks[chunk][$0].precedes(wanted) }
        return (chunk, index, index < chunks[chunk].count && chunks[chunk][index].text == wanted.text)
    }

    func find(_ text: [UInt8]) -> Suggestion? {
        let (chunk, index, isFound) = place(of: Suggestion(text))
        return isFound ? chunks[chunk][index] : nil
    }

    mutating func store(_ suggestion: Suggestion) {
        remove(suggestion.text)
        let (chunk, index, _) = place(of: suggestion)
        if chunks.isEmpty { chunks = [[]] }
        chunks[chunk].insert(suggestion, at: index)
        count += 1
        usedBytes += suggestion.usedBytes
        guard chunks[chunk].count > Self.longestChunk else { return }
        let half = Self.longestChunk / 2
        chunks.replaceSubrange(chunk...chunk, with: [Array(chunks[chunk][..<half]), Array(chunks[chunk][half...])])
    }

    mutating func remove(_ text: [UInt8]) {
        guard case (let chunk, let index, true) = place(of: Suggestion(text)) else { return }
        count -= 1
        usedBytes -= chunks[chunk].remove(at: index).usedBytes
        if chunks[chunk].isEmpty { chunks.remove(at: chunk) }
    }

    /// The chunks that may have texts with a prefix in lower case.
    func chunks(beginningWith prefix: [UInt8]) -> ArraySlice<[Suggestion]> {
        let start = chunks.indices.partitioningIndex {
            chunks[$0].last?.lowered.lexicographicallyPrecedes(prefix) == false
        }
        let end = (start..<chunks.count).partitioningIndex {
            prefix.lexicographicallyPrecedes(chunks[$0][0].lowered.prefix(prefix.count))
        }
        return chunks[start..<end]
    }
}

extension Suggestions: BoxedValue {
    static let kind = ValueKind(name: "trietype0", encodingName: "raw", digestNumber: 5)

    mutating func freeSlice(budget: inout Int) -> Bool {
        while budget > 0, let chunk = chunks.popLast() { budget -= chunk.count }
        return chunks.isEmpty
    }

    func digest(into digest: inout some ValueDigest) {
        for suggestion in chunks.joined() {
            for part in [suggestion.text, Array("\(suggestion.score)"), suggestion.payload] {
                part.withBytes { digest.append($0) }
            }
        }
    }

    func checkInvariants() {
        let all = chunks.joined()
        precondition(all.count == count && !chunks.contains(where: \.isEmpty), "suggestions are miscounted")
        precondition(zip(all, all.dropFirst()).allSatisfy { $0.precedes($1) }, "suggestions are out of order")
    }
}

extension Suggestions: StoredValue {
    static let format = ValueFormat(module: "trietype0", encoding: 1, reading: 0...2)

    func write(to encoder: inout RDBEncoder) {
        encoder.write(moduleNumber: UInt64(count))
        for suggestion in chunks.joined() {
            (suggestion.text + [0]).withBytes { encoder.write(moduleString: $0) }
            encoder.write(moduleDouble: Double(suggestion.score))
            (suggestion.payload + [0]).withBytes { encoder.write(moduleString: $0) }
        }
    }

    init(from decoder: inout RDBDecoder) throws(RDBError) {
        for _ in 0..<(try decoder.readModuleNumber()) {
            let (text, score) = (try decoder.readModuleString().array.dropLast(), Float(try decoder.readModuleDouble()))
            let payload = decoder.moduleEncoding > 0 ? try decoder.readModuleString().array.dropLast() : []
            if decoder.moduleEncoding > 1 { _ = try decoder.readModuleNumber() }
            store(Suggestion(Array(text), score: score.isNaN ? 0 : score, payload: Array(payload)))
        }
    }
}
