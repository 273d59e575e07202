// Ranges of a sorted set: by score or by member.

public import ApusProtocol

public struct ScoreRange {
    public let minimum: Double
    public let maximum: Double
    public let includesMinimum: Bool
    public let includesMaximum: Bool

    public init(from minimum: Double, includingIt: Bool, to maximum: Double, includingThat: Bool) {
        (self.minimum, includesMinimum) = (minimum, includingIt)
        (self.maximum, includesMaximum) = (maximum, includingThat)
    }
}

/// One end of a `MemberRange`.
public enum MemberLimit {
    case least, greatest
    case including(Bytes)
    case excluding(Bytes)
}

public struct MemberRange {
    public let minimum: MemberLimit
    public let maximum: MemberLimit

    public init(from minimum: MemberLimit, to maximum: MemberLimit) {
        (self.minimum, self.maximum) = (minimum, maximum)
    }
}

/// A bound that can be searched for in a tree and in a listpack.
protocol SortedSetBound: TreeBound where Content == ScoreOrder {
    func isAfter(_ pack: Listpack, memberAt offset: Int) -> Bool
}

/// The position before or after all members with a score.
struct ScoreBound: SortedSetBound {
    let score: Double
    let isAfterEqual: Bool

    @inline(__always)
    func isAfter(_ other: Double) -> Bool { isAfterEqual ? other <= score : other < score }

    @inline(__always)
    func isAfter(_ element: ScoredMember) -> Bool { isAfter(element.score) }

    @inline(__always)
    func isAfter(_ separator: ScoreOrder.Separator) -> Bool { isAfter(separator.score) }

    @inline(__always)
    func isAfter(_ pack: Listpack, memberAt offset: Int) -> Bool { isAfter(pack.score(after: offset)) }
}

/// The position before or after a member, or at one end. Scores are ignored.
enum MemberRangeBound: SortedSetBound {
    case start, end
    case before(Bytes)
    case after(Bytes)

    init(beginning limit: MemberLimit) {
        switch limit {
        case .least: self = .start
        case .greatest: self = .end
        case .including(let name): self = .before(name)
        case .excluding(let name): self = .after(name)
        }
    }

    init(ending limit: MemberLimit) {
        switch limit {
        case .least: self = .start
        case .greatest: self = .end
        case .including(let name): self = .after(name)
        case .excluding(let name): self = .before(name)
        }
    }

    private func isAfter(_ member: Bytes) -> Bool {
        switch self {
        case .start: false
        case .end: true
        case .before(let name): member.precedes(name)
        case .after(let name): !name.precedes(member)
        }
    }

    func isAfter(_ element: ScoredMember) -> Bool { isAfter(element.member) }

    func isAfter(_ separator: ScoreOrder.Separator) -> Bool { isAfter(separator.element.member) }

    func isAfter(_ pack: Listpack, memberAt offset: Int) -> Bool { pack[offset].withBytes { isAfter($0) } }
}
