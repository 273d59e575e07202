// Copies a large sorted set member by member, from the highest score to the lowest.
//
// Each member is stored as an `Entry`, whose access bits are otherwise unused. Here they contain the number of the last
// copy that must skip the member, because the member is already copied or is newer than the snapshot.

internal import ApusProtocol

final class SortedSetCopy: GradualCopy, @unchecked Sendable {
    private let members: SortedMembers
    /// The number of this copy, which differs from those of recent copies of the set.
    private let number: UInt64
    /// The last member that was visited, with its score. The copy continues with the next lower member.
    private var last = CopiedPart(position: 0)

    init(
        of members: SortedMembers,
        _ value: CopiedValue,
        _ payload: Payload,
        _ output: any SnapshotOutput,
        in keyspace: Keyspace
    ) {
        self.members = members
        number = members.nextCopyNumber()
        super.init(value, payload, output, in: keyspace)
    }

    override func copyParts(budget: inout Int) -> Bool {
        var rank = members.count
        last.forEachScore { rank = members.rank(before: $0, score: $1) }
        var visited: ScoredMember?
        members.tree.visit(in: 0..<rank, reversed: true) { element in
            preserve(element)
            budget -= 2 + element.member.count / 512  // Each member costs a cache miss.
            rank -= 1
            visited = element
            return budget > 0
        }
        if let visited {
            last = CopiedPart(position: 0)
            last.append(Int64(bitPattern: visited.score.bitPattern), visited.member, visited.member[0..<0])
        }
        return rank == 0
    }

    /// Copies a member that is about to change, unless it is copied already or is newer than the copy.
    fileprivate func preserve(_ element: ScoredMember) {
        guard element.entry.access != number else { return }
        element.entry.access = number
        add(Int64(bitPattern: element.score.bitPattern), element.member, element.member[0..<0])
    }

    /// Makes this copy skip a new member.
    fileprivate func skip(_ element: ScoredMember) { element.entry.access = number }
}

extension SortedMembers {
    private var setCopy: SortedSetCopy? {
        guard let copy = unsafe copy else { return nil }
        return unsafe unsafeDowncast(copy.takeUnretainedValue(), to: SortedSetCopy.self)
    }

    /// Must be called before the score of a member changes, and before the member is freed.
    @inline(__always)
    func preserve(_ element: ScoredMember) {
        if unsafe copy != nil { setCopy?.preserve(element) }
    }

    /// Must be called when a member was created.
    @inline(__always)
    func noteNew(_ element: ScoredMember) {
        if unsafe copy != nil { setCopy?.skip(element) }
    }
}
