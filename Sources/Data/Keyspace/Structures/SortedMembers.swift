// A large sorted set: a tree with its members in the order of their scores, and a hash table for lookups of members.
//
// A member is an entry like those of the keyspace: its key is the member, and its value contains the bits of the score.
// So `Table` serves as the index, with its incremental resizing, its cursor for scans and its accounting. The tree and
// the table point to the same entries. The table owns them.

internal import ApusProtocol

/// A member and its score in one allocation. Only defragmentation changes its address.
@safe
struct ScoredMember: BitwiseCopyable {
    private let base: UnsafeMutableRawPointer

    init(_ entry: Entry) { unsafe base = entry.base }

    init(_ member: Bytes, score: Double, memory: Memory) {
        let bits = Int64(bitPattern: score.bitPattern)
        self.init(Entry.make(member, expiry: nil, payload: .integer(bits), memory: memory))
    }

    var entry: Entry { @inline(__always) get { unsafe Entry(base: base) } }

    var member: Bytes { @inline(__always) get { entry.key } }

    var score: Double {
        @inline(__always) get { Double(bitPattern: UInt64(bitPattern: entry.integer)) }
        nonmutating set { entry.integer = Int64(bitPattern: newValue.bitPattern) }
    }
}

/// The order of a sorted set: by score, and for equal scores by the bytes of the members.
enum ScoreOrder: TreeContent {
    typealias Element = ScoredMember

    struct Separator: BitwiseCopyable {
        /// A copy of the score, which decides most comparisons.
        let score: Double
        let element: ScoredMember
    }

    @inline(__always)
    static func separator(of element: ScoredMember) -> Separator { Separator(score: element.score, element: element) }

    /// The size of an address in a leaf. Addresses have at most 48 bits, and a leaf holds a third more of them than it
    /// would with eight bytes each.
    static var elementByteCount: Int { 6 }

    @inline(__always)
    static func load(from place: UnsafeRawPointer) -> ScoredMember {
        let address = unsafe UInt(littleEndian: place.loadUnaligned(as: UInt.self)) & (1 << 48 - 1)
        return unsafe ScoredMember(Entry(base: UnsafeMutableRawPointer(bitPattern: address).unsafelyUnwrapped))
    }

    @inline(__always)
    static func store(_ element: ScoredMember, at place: UnsafeMutableRawPointer) {
        let address = unsafe UInt(bitPattern: element.entry.base)
        precondition(address >> 48 == 0, "an address has more than 48 bits")
        unsafe place.storeBytes(of: UInt32(truncatingIfNeeded: address).littleEndian, as: UInt32.self)
        unsafe place.storeBytes(of: UInt16(address >> 32).littleEndian, toByteOffset: 4, as: UInt16.self)
    }
}

/// The members of a large sorted set.
///
/// Memory: one block, which owns nodes, buckets and members. It must be freed before it is discarded. Invariant: see
/// `checkInvariants`. Thread: that of the keyspace.
@safe
struct SortedMembers {
    @safe
    private struct Parts {
        /// The copy that a snapshot is making (`SortedSetCopy`).
        var copy: Unmanaged<GradualCopy>?
        /// The number of the latest snapshot copy, in 24 bits. 0 before the first copy.
        var copyNumber: UInt64 = 0
        var index = Table()
        var tree = OrderedTree<ScoreOrder>()
        /// The bytes of partition memory that the members use.
        var memberBytes = 0
    }

    let base: UnsafeMutableRawPointer

    init(base: UnsafeMutableRawPointer) { unsafe self.base = base }

    init(memory: Memory) {
        unsafe base = memory.allocate(MemoryLayout<Parts>.size)
        unsafe base.assumingMemoryBound(to: Parts.self).initialize(to: Parts())
    }

    /// Reads and changes the parts in place, without a copy.
    private var parts: Parts {
        @inline(__always) unsafeAddress { unsafe UnsafePointer(base.assumingMemoryBound(to: Parts.self)) }
        @inline(__always) nonmutating unsafeMutableAddress { unsafe base.assumingMemoryBound(to: Parts.self) }
    }

    var tree: OrderedTree<ScoreOrder> { @inline(__always) get { parts.tree } }

    var count: Int { parts.tree.count }

    var copy: Unmanaged<GradualCopy>? { @inline(__always) get { unsafe parts.copy } }

    /// Advances `copyNumber` and returns it. The result is never 0.
    func nextCopyNumber() -> UInt64 {
        parts.copyNumber = parts.copyNumber % 0xFF_FFFF + 1
        return parts.copyNumber
    }

    /// The bytes of partition memory that the whole set uses.
    var usedBytes: Int {
        SizeClass.byteCount(MemoryLayout<Parts>.size) + parts.tree.usedBytes + parts.index.bucketBytes
            + parts.memberBytes
    }

    // MARK: Members

    @inline(__always)
    func find(_ member: Bytes, in environment: TableEnvironment) -> ScoredMember? {
        let hash = environment.hasher.hash(of: member)
        return parts.index.find(member, hash: hash, in: environment).map { ScoredMember($0.entry) }
    }

    /// Prefetches the bucket of the member with `hash`.
    func prefetchBucket(_ hash: UInt64) { parts.index.prefetchBucket(hash) }

    /// Prefetches the member with `hash`, which is found by the tag in its bucket.
    func prefetchMember(_ hash: UInt64) { parts.index.prefetchEntry(hash) }

    /// Gives a new set the buckets for `count` members.
    func reserve(_ count: Int, in environment: TableEnvironment) { parts.index.reserve(count, in: environment) }

    /// Inserts `member`, which must not exist yet.
    func insert(_ member: Bytes, score: Double, in environment: TableEnvironment) {
        let element = ScoredMember(member, score: score, memory: environment.memory)
        parts.tree.insert(element, at: MemberBound(beforeScore: score, member), memory: environment.memory)
        noteInserted(element, in: environment)
    }

    /// Appends `member`, which must not exist yet and must come after all others.
    func append(_ member: Bytes, score: Double, in environment: TableEnvironment) {
        let element = ScoredMember(member, score: score, memory: environment.memory)
        parts.tree.append(element, memory: environment.memory)
        noteInserted(element, in: environment)
    }

    private func noteInserted(_ element: ScoredMember, in environment: TableEnvironment) {
        noteNew(element)
        parts.memberBytes += element.entry.usedBytes
        parts.index.insert(element.entry, hash: environment.hasher.hash(of: element.member), in: environment)
    }

    func setScore(_ score: Double, of element: ScoredMember, memory: Memory) {
        preserve(element)
        let path = parts.tree.path(toLastBefore: MemberBound(after: element))
        assert(path.leaf[path.index].score == element.score, "the element at this position has another score")
        if staysInPlace(element, withScore: score, at: path) {
            element.score = score
            return parts.tree.noteChanged(at: path)
        }
        parts.tree.remove(at: path, memory: memory)
        element.score = score
        parts.tree.insert(element, at: MemberBound(before: element), memory: memory)
    }

    /// Whether a member can stay in its place when its score changes. This is only checked with the neighbours in its
    /// leaf.
    private func staysInPlace(_ element: ScoredMember, withScore score: Double, at path: OrderedTree<ScoreOrder>.Path)
        -> Bool
    {
        let (leaf, index) = (path.leaf, path.index)
        guard index > 0, index + 1 < leaf.count else { return false }
        let place = MemberBound(beforeScore: score, element.member)
        return place.isAfter(leaf[index - 1]) && !place.isAfter(leaf[index + 1])
    }

    func remove(_ element: ScoredMember, in environment: TableEnvironment) {
        parts.tree.remove(at: parts.tree.path(toLastBefore: MemberBound(after: element)), memory: environment.memory)
        forget(element, in: environment)
    }

    func remove(_ ranks: Range<Int>, in environment: TableEnvironment) {
        // The separators of the tree point to members. So the members are freed after they are removed from the tree.
        var removed: [ScoredMember] = []
        removed.reserveCapacity(ranks.count)
        parts.tree.remove(ranks, memory: environment.memory) { removed.append($0) }
        for element in removed { forget(element, in: environment) }
        parts.index.shrinkIfSparse(in: environment)
    }

    private func forget(_ element: ScoredMember, in environment: TableEnvironment) {
        preserve(element)
        let hash = environment.hasher.hash(of: element.member)
        guard let place = parts.index.find(element.member, hash: hash, in: environment) else {
            preconditionFailure("a member of the tree is not in the table")
        }
        parts.memberBytes -= element.entry.usedBytes
        parts.index.remove(at: place, in: environment).free(to: environment.memory)
        parts.index.shrinkIfSparse(in: environment)
    }

    /// The number of members before `element`.
    func rank(of element: ScoredMember) -> Int { tree.rank(of: MemberBound(before: element)) }

    /// The number of members before the position of `member`, whether or not it exists.
    func rank(before member: Bytes, score: Double) -> Int { tree.rank(of: MemberBound(beforeScore: score, member)) }

    /// Visits the members that `cursor` stands for, and returns the next cursor, which is 0 at the end.
    func scan(from cursor: UInt64, _ body: (ScoredMember) -> Void) -> UInt64 {
        let index = parts.index
        return index.scan(from: cursor) { chain in
            chain.forEachPosition { place in
                body(ScoredMember(place.entry))
                return true
            }
        }
    }

    // MARK: Defragmentation

    static var headByteCount: Int { MemoryLayout<Parts>.size }

    /// Moves members, nodes and then buckets if their chunks are being defragmented, until `budget` is spent.
    ///
    /// - Returns: whether the end was reached.
    func evacuateSlice(from place: inout EvacuationProgress, budget: inout Int, in environment: TableEnvironment)
        -> Bool
    {
        if place.part == 0 {
            let isDone = parts.tree.evacuateSlice(from: &place.index, budget: &budget, memory: environment.memory) {
                evacuated($0, in: environment)
            }
            guard isDone else { return false }
            place = EvacuationProgress(part: 1)
            parts.index.evacuateArrays(in: environment.memory)
        }
        while place.index < parts.index.chainCount {
            guard budget > 0 else { return false }
            parts.index.chain(place.index).evacuateChain(in: environment.memory)
            place.index += 1
            budget -= 1
        }
        return true
    }

    /// Moves a member if its chunk is being defragmented, and updates the table. The caller must store the result in
    /// the tree.
    private func evacuated(_ element: ScoredMember, in environment: TableEnvironment) -> ScoredMember? {
        var moved: ScoredMember?
        let (entry, memory) = (element.entry, environment.memory)
        unsafe memory.evacuate(entry.base, byteCount: entry.byteCount) { base in
            let hash = environment.hasher.hash(of: element.member)
            guard let place = parts.index.find(element.member, hash: hash, in: environment) else {
                preconditionFailure("a member of the tree is not in the table")
            }
            place.bucket[place.position] = unsafe Entry(base: base)
            moved = ScoredMember(place.entry)
        }
        return moved
    }

    // MARK: Copying and freeing

    /// Frees about `budget` blocks. After the first call, the set must not be used for anything else.
    ///
    /// - Returns: whether the whole set is freed.
    func freeSlice(budget: inout Int, memory: Memory) -> Bool {
        // The tree is freed first, because it points to the members, which the table owns.
        guard parts.tree.freeSlice(budget: &budget, memory: memory),
            parts.index.freeSlice(budget: &budget, memory: memory, { $0.free(to: memory) })
        else { return false }
        unsafe memory.free(base, byteCount: MemoryLayout<Parts>.size)
        return true
    }

    func copy(in environment: TableEnvironment) -> SortedMembers {
        let copy = SortedMembers(memory: environment.memory)
        copy.reserve(count, in: environment)
        tree.forEach(in: 0..<count) { copy.append($0.member, score: $0.score, in: environment) }
        return copy
    }

    /// Stops the process if an invariant of the tree or the table is violated, or if they do not match.
    func checkInvariants(in environment: TableEnvironment) {
        tree.checkInvariants { MemberBound(before: $1).isAfter($0) }
        parts.index.checkInvariants(in: environment)
        precondition(parts.index.count == count, "the tree and the table have different numbers of members")
        var bytes = 0
        tree.forEach(in: 0..<count) { element in
            bytes += element.entry.usedBytes
            let found = find(element.member, in: environment)
            precondition(unsafe found?.entry.base == element.entry.base, "the table contains another copy of a member")
        }
        precondition(bytes == parts.memberBytes, "the number of bytes of the members is wrong")
    }
}

// MARK: - The plain form

extension SortedMembers {
    /// The members are in the order of the table, which ZSCAN shows. A running resize has ended in the thawed set.
    func write(to writer: inout PlainWriter) {
        writer.write(count: parts.index.buckets.count)
        writer.write(count: count)
        parts.index.forEachEntry { entry in
            writer.write(entry.key)
            writer.write(entry.integer)
        }
    }

    init(from reader: inout PlainReader, in environment: TableEnvironment) {
        self.init(memory: environment.memory)
        reserve(reader.count() * BucketArray.greatestLoad, in: environment)
        var members = (0..<reader.count()).map { _ in
            ScoredMember(reader.text(), score: Double(bitPattern: reader.word()), memory: environment.memory)
        }
        for member in members { noteInserted(member, in: environment) }
        members.sort { MemberBound(before: $1).isAfter($0) }
        for member in members { parts.tree.append(member, memory: environment.memory) }
    }

    func finishResizing(in environment: TableEnvironment) {
        while parts.index.isResizing { parts.index.moveBuckets(entries: .max, in: environment) }
    }
}

// MARK: - Places

/// The position directly before or after a member with a score, whether or not it exists.
struct MemberBound: TreeBound {
    typealias Content = ScoreOrder

    private let score: Double
    private let member: Bytes
    private let isAfterEqual: Bool

    init(beforeScore score: Double, _ member: Bytes) {
        (self.score, self.member, isAfterEqual) = (score, member, false)
    }

    init(before element: ScoredMember) { self.init(beforeScore: element.score, element.member) }

    init(after element: ScoredMember) { (score, member, isAfterEqual) = (element.score, element.member, true) }

    @inline(__always)
    func isAfter(_ element: ScoredMember) -> Bool { isAfter(element.score, element) }

    @inline(__always)
    func isAfter(_ separator: ScoreOrder.Separator) -> Bool { isAfter(separator.score, separator.element) }

    @inline(__always)
    private func isAfter(_ other: Double, _ element: ScoredMember) -> Bool {
        if other != score { return other < score }
        return isAfterEqual ? !member.precedes(element.member) : element.member.precedes(member)
    }
}
