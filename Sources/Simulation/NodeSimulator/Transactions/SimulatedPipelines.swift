// Checks the order of pipelines that append numbers to the lists of several shards.

/// A reader never sees a later write without the earlier ones, and a lost entry node leaves a prefix. A write that has
/// got an error is exempt from both.
struct SimulatedPipelines {
    typealias Write = (key: ListKey, number: Int)

    private var pipelines: [[Write]] = []
    /// For each client that has lost its entry node, the writes without a reply.
    private var unanswered: [[Write]] = []
    /// The writes that a reader has missed, each with a later one that it has seen.
    private var gaps: [(missed: Int, seen: Int)] = []

    mutating func add(_ writes: [Write]) { pipelines.append(writes) }
    mutating func noteLostEntry(before writes: ArraySlice<Write>) { unanswered.append(Array(writes)) }

    /// - Parameter lists: some lists at one moment.
    mutating func noteRead(of lists: [(key: ListKey, numbers: [Int])]) {
        gaps += Self.gaps(in: pipelines.suffix(8), lists)
    }

    /// - Parameter isAcknowledged: whether a write has got its reply.
    func check(_ lists: [(key: ListKey, numbers: [Int])], isAcknowledged: (Int) -> Bool) -> [String] {
        let numbers = lists.flatMap(\.numbers).filter { $0 < 0 }
        let counts = Dictionary(numbers.map { ($0, 1) }, uniquingKeysWith: +)
        return gaps.filter { isAcknowledged($0.missed) }.map {
            "a pipeline is out of order: a read has \($0.seen), but not \($0.missed)"
        }
            + Self.gaps(in: unanswered, lists).map {
                "a pipeline has left no prefix: it has \($0.seen), but not \($0.missed)"
            }
            + pipelines.joined().filter { counts[$0.number] ?? 0 > 1 }.map { "the write \($0.number) has run twice" }
    }

    private static func gaps(in pipelines: some Sequence<[Write]>, _ lists: [(key: ListKey, numbers: [Int])]) -> [(
        missed: Int, seen: Int
    )] {
        let present = Set(lists.flatMap(\.numbers))
        return pipelines.flatMap { writes -> [(missed: Int, seen: Int)] in
            let numbers = writes.filter { write in lists.contains { $0.key == write.key } }.map(\.number)
            guard let last = numbers.lastIndex(where: present.contains) else { return [] }
            return numbers[..<last].filter { !present.contains($0) }.map { ($0, numbers[last]) }
        }
    }
}
