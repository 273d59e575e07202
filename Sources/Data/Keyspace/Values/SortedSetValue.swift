// Sorted sets: members with scores. They are ordered by score, and members with equal scores by their bytes.
//
// A small set is a listpack in the bare form, in this order: member, score, member, score, …. An integral score within
// ±2⁶² is stored as an integer, any other as text. A large set is a `SortedMembers`.

public import ApusProtocol

/// A view of the sorted set that an entry holds.
@safe
public struct SortedSetValue: AggregateValue {
    public static var type: ValueType { .sortedSet }

    let entry: Entry
    @safe unowned(unsafe) let keyspace: Keyspace

    public init(entry: Entry, keyspace: Keyspace) {
        self.entry = entry
        self.keyspace = keyspace
    }

    public static func makeEmpty(in keyspace: Keyspace) -> Aggregate {
        let pack = Listpack(.bare, memory: keyspace.memory)
        return unsafe Aggregate(.sortedSet, .listpack, base: pack.base)
    }

    /// Whether the set is a listpack.
    public var isSmall: Bool { @inline(__always) get { entry.encoding == .listpack } }

    var pack: Listpack {
        get { unsafe Listpack(base: entry.aggregate.base) }
        nonmutating set { entry.aggregate = unsafe Aggregate(.sortedSet, .listpack, base: newValue.base) }
    }

    var members: SortedMembers { unsafe SortedMembers(base: entry.aggregate.base) }
    private var journal: Journal? { @inline(__always) get { keyspace.journal(of: entry) } }

    public var count: Int { isSmall ? pack.count / 2 : members.count }

    // MARK: Members

    /// A member with its score. It is valid until the next change of the set.
    public struct Found {
        public let score: Double
        fileprivate let place: Position
    }

    fileprivate enum Position {
        /// The offset of the member in the listpack.
        case offset(Int)
        case element(ScoredMember)
    }

    public func find(_ member: Bytes) -> Found? {
        guard isSmall else {
            guard let element = members.find(member, in: keyspace.environment) else { return nil }
            return Found(score: element.score, place: .element(element))
        }
        let pack = pack
        guard let offset = pack.find(member, from: pack.first, stride: 2) else { return nil }
        return Found(score: pack.score(after: offset), place: .offset(offset))
    }

    /// Inserts `member`, which must not be in the set yet. Its bytes must not belong to the memory of this set.
    public func insert(_ member: Bytes, score: Double) {
        if isSmall, !hasRoom(for: member) { convert() }
        if isSmall {
            insertSmall(member, score, at: pack.offset(for: member, score))
        } else {
            journal?.note(member: member, hadScore: nil)
            members.insert(member, score: score, in: keyspace.environment)
        }
    }

    public func setScore(_ score: Double, of found: Found) {
        switch found.place {
        case .element(let element):
            journal?.note(member: element.member, hadScore: found.score)
            members.setScore(score, of: element, memory: keyspace.memory)
        case .offset(let offset):
            // Copies the member, because its bytes are in the listpack, which is about to change.
            let member = pack[offset].withBytes { $0.array }
            remove(found)
            member.withBytes {
                guard pack.hasRoom(for: $0.count + Self.overhead) else { return insert($0, score: score) }
                insertSmall($0, score, at: pack.offset(for: $0, score))
            }
        }
    }

    public func remove(_ found: Found) {
        switch found.place {
        case .element(let element):
            journal?.note(member: element.member, hadScore: found.score)
            members.remove(element, in: keyspace.environment)
        case .offset(let offset):
            var changed = pack
            changed.remove(at: offset, count: 2, memory: keyspace.memory)
            pack = changed
        }
    }

    /// The number of members before `found`.
    public func rank(of found: Found) -> Int {
        switch found.place {
        case .element(let element): return members.rank(of: element)
        case .offset(let offset):
            let pack = pack
            var (rank, here) = (0, Listpack.headerByteCount)
            while here < offset {
                here = pack.offset(2, elementsAfter: here)
                rank += 1
            }
            return rank
        }
    }

    // MARK: Ranks

    /// The ranks of the members whose scores are in `range`.
    public func ranks(in range: ScoreRange) -> Range<Int> {
        ranks(
            from: ScoreBound(score: range.minimum, isAfterEqual: !range.includesMinimum),
            to: ScoreBound(score: range.maximum, isAfterEqual: range.includesMaximum)
        )
    }

    /// The ranks of the members in `range`. The result only makes sense if all scores are equal.
    public func ranks(in range: MemberRange) -> Range<Int> {
        ranks(from: MemberRangeBound(beginning: range.minimum), to: MemberRangeBound(ending: range.maximum))
    }

    @inline(__always)
    private func ranks(from lower: some SortedSetBound, to upper: some SortedSetBound) -> Range<Int> {
        if isSmall {
            let first = pack.rank(of: lower)
            return first..<max(first, pack.rank(of: upper))
        }
        let first = members.tree.rank(of: lower)
        return first..<max(first, members.tree.rank(of: upper))
    }

    /// Visits the members with the given ranks, in reverse order if `reversed`. `body` must not change the set. The
    /// member is only valid during the call of `body`.
    @inline(__always)
    public func forEach(in ranks: Range<Int>, reversed: Bool = false, _ body: (StringValue, Double) -> Void) {
        visit(in: ranks, reversed: reversed) { member, score in
            body(member, score)
            return true
        }
    }

    /// Visits the members with the given ranks until `body` returns false.
    @inline(__always)
    public func visit(in ranks: Range<Int>, reversed: Bool = false, _ body: (StringValue, Double) -> Bool) {
        guard !ranks.isEmpty else { return }
        guard isSmall else {
            return members.tree.visit(in: ranks, reversed: reversed) { body(.bytes($0.member), $0.score) }
        }
        let pack = pack
        guard var offset = pack.offset(ofIndex: 2 * ranks.lowerBound) else { return }
        if reversed {
            _ = pack.visitBackwards(ranks.count, from: offset, stride: 2) { body(pack[$0], pack.score(after: $0)) }
            return
        }
        for _ in ranks {
            guard body(pack[offset], pack.score(after: offset)) else { return }
            offset = pack.offset(2, elementsAfter: offset)
        }
    }

    public func forEach(_ body: (StringValue, Double) -> Void) { forEach(in: 0..<count, body) }

    /// Visits all members of a small set with the shortest texts of their scores, which it stores.
    public func forEachWithScoreText(_ body: (_ member: StringValue, _ score: Bytes) -> Void) {
        let pack = pack
        var offset = pack.first
        while let here = offset {
            let scoreOffset = pack.end(of: here)
            switch pack[scoreOffset] {
            case .bytes(let text): body(pack[here], text)
            case .integer(let number): withDoubleText(Double(number)) { body(pack[here], $0) }
            }
            offset = pack.next(after: scoreOffset)
        }
    }

    public func remove(_ ranks: Range<Int>) {
        guard !ranks.isEmpty else { return }
        journal?.noteRemoval(of: ranks, in: self)
        guard isSmall else { return members.remove(ranks, in: keyspace.environment) }
        var changed = pack
        guard let offset = changed.offset(ofIndex: 2 * ranks.lowerBound) else { return }
        changed.remove(at: offset, count: 2 * ranks.count, memory: keyspace.memory)
        pack = changed
    }

    /// The rank of a random member, each with the same probability.
    public func randomRank() -> Int { randomRank(below: count) }

    /// A random number in 0 ..< `limit`.
    public func randomRank(below limit: Int) -> Int { keyspace.randomIndex(below: limit) }

    /// Visits the next members from `cursor` on, and returns the next cursor. A scan begins with the cursor 0, and ends
    /// when the result is 0. A small set is visited in one call, a large one in steps of about `count` members. Every
    /// member that exists during the whole scan is visited at least once.
    public func scan(from cursor: UInt64, count: Int, _ body: (StringValue, Double) -> Void) -> UInt64 {
        if isSmall {
            forEach(body)
            return 0
        }
        var (cursor, left) = (cursor, count)
        var chainsLeft = count.multipliedReportingOverflow(by: 10).overflow ? Int.max : count * 10
        repeat {
            cursor = members.scan(from: cursor) { element in
                body(.bytes(element.member), element.score)
                left -= 1
            }
            chainsLeft -= 1
        } while cursor != 0 && left > 0 && chainsLeft > 0
        return cursor
    }

    // MARK: Small and large

    /// Converts the set to its large form at once if `count` members would exceed the limits. `byteCount` is the length
    /// of the longest member. The caller may count duplicates twice.
    public func prepare(for count: Int, ofBytes byteCount: Int = 0) {
        let limits = keyspace.limits
        guard isSmall, count > limits.sortedSetListpackCount || byteCount > limits.sortedSetListpackByteCount else {
            return
        }
        convert()
    }

    /// Converts the set to its large form, which can store a score of negative zero. `compact` converts the set back.
    ///
    /// - Parameter leastCount: the set will get at least this many members.
    public func expand(for leastCount: Int = 0) {
        if isSmall { convert(reserving: leastCount) }
    }

    /// Converts the set to its small form if the limits allow it.
    public func compact() {
        let limits = keyspace.limits
        guard !isSmall, count <= limits.sortedSetListpackCount else { return }
        var (longest, total) = (0, 0)
        forEach { member, _ in
            (longest, total) = (max(longest, member.byteCount), total + member.byteCount + Self.overhead)
        }
        guard longest <= limits.sortedSetListpackByteCount, total <= Listpack.greatestByteCount else { return }
        let (large, aggregate) = (members, entry.aggregate)
        pack = Listpack(.bare, memory: keyspace.memory)
        large.tree.forEach(in: 0..<large.count) { insertSmall($0.member, $0.score, at: pack.endOffset) }
        aggregate.free(to: keyspace.memory)
    }

    /// An upper bound for the bytes that a member needs in a listpack for its header and its score.
    private static let overhead = 64

    private func hasRoom(for member: Bytes) -> Bool {
        let (pack, limits) = (pack, keyspace.limits)
        return pack.count / 2 < limits.sortedSetListpackCount && member.count <= limits.sortedSetListpackByteCount
            && pack.hasRoom(for: member.count + Self.overhead)
    }

    private func insertSmall(_ member: Bytes, _ score: Double, at offset: Int) {
        let (element, memory) = (ListpackElement(member), keyspace.memory)
        var changed = pack
        if let integer = integralValue(score) {
            changed.insert(element, ListpackElement(integer), at: offset, memory: memory)
        } else {
            withDoubleText(score) { changed.insert(element, ListpackElement($0), at: offset, memory: memory) }
        }
        pack = changed
    }

    func convert(reserving expectedCount: Int = 0) {
        let (small, large) = (pack, SortedMembers(memory: keyspace.memory))
        if expectedCount > 0 { large.reserve(expectedCount, in: keyspace.environment) }
        forEach { member, score in member.withBytes { large.append($0, score: score, in: keyspace.environment) } }
        entry.aggregate = unsafe Aggregate(.sortedSet, .skiplist, base: large.base)
        small.free(to: keyspace.memory)
    }

    /// Stops the process if an invariant is violated.
    public func checkInvariants() {
        guard isSmall else { return members.checkInvariants(in: keyspace.environment) }
        precondition(pack.isIntact && pack.form == .bare, "a listpack is invalid")
        precondition(pack.isOrderedByScore, "the members of a listpack are not sorted")
    }
}

// MARK: - Reading listpacks

extension Listpack {
    /// The score of the member at `offset`.
    @inline(__always)
    func score(after offset: Int) -> Double { score(at: end(of: offset)) }

    @inline(__always)
    private func score(at offset: Int) -> Double { self[offset].score ?? 0 }

    /// The offset at which `member` must be inserted.
    fileprivate func offset(for member: Bytes, _ score: Double) -> Int {
        // Members are often inserted with rising scores, so the last one is checked first.
        if let last = last, self.score(at: last) < score { return endOffset }
        var offset = first
        while let here = offset {
            let other = self.score(after: here)
            if other > score || (other == score && !self[here].withBytes { $0.precedes(member) }) { return here }
            offset = next(after: end(of: here))
        }
        return endOffset
    }

    @inline(__always)
    fileprivate func rank(of bound: some SortedSetBound) -> Int {
        var (rank, offset) = (0, first)
        while let here = offset, bound.isAfter(self, memberAt: here) {
            rank += 1
            offset = next(after: end(of: here))
        }
        return rank
    }
}
