// The expiries of a set's members. They are stored and found like those of hash fields (`Keyspace+FieldExpiry`).

public import ApusProtocol

extension SetValue {
    public struct Member: Equatable {
        /// In Unix milliseconds.
        public let expiry: Int64?
    }

    /// Whether any member has an expiry.
    public var isVolatile: Bool { entry.encoding == .hashTable && entry.elements.volatileCount > 0 }

    /// If false, no member counts as expired.
    var mayHaveExpiredMembers: Bool { isVolatile && keyspace.isExpired(entry.elements.earliestExpiry) }

    @inline(__always)
    func isLiving(_ member: Element) -> Bool { member.expiry == nil || !keyspace.isExpired(member.expiry) }

    /// - Complexity: O(1), or O(*n*) while there may be expired members.
    public var unexpiredCount: Int {
        guard mayHaveExpiredMembers else { return count }
        var living = 0
        forEachWithExpiry { _, expiry in if !keyspace.isExpired(expiry) { living += 1 } }
        return living
    }

    /// Returns nil for a member that is missing or has expired.
    public func find(_ member: Bytes) -> Member? {
        guard case .table(let table) = form else { return contains(member) ? Member(expiry: nil) : nil }
        guard let place = table.find(member, hash: hash(member)), isLiving(table[place]) else { return nil }
        return Member(expiry: table[place].expiry)
    }

    /// Inserts `member` if it is missing, and replaces its expiry. `Keyspace.noteMembers` must follow.
    public func put(_ member: Bytes, expiry: Int64?) {
        if expiry != nil { makeTable() }
        guard case .table(let table) = form else { return _ = insert(member) }
        let hash = hash(member)
        let place = table.find(member, hash: hash)
        journal?.note(member: member, was: place.map { table[$0] })
        if let place { return table.setExpiry(expiry, at: place, memory: keyspace.memory) }
        table.insert(Element(field: member, value: member[0..<0], expiry: expiry), hash: hash, in: keyspace.environment)
    }

    /// Draws a few different members of a large set without counting those that have expired. Returns nil if that is not
    /// needed, or if too many draws miss.
    func quickSampleBesideExpired(_ wanted: Int) -> [StringValue]? {
        guard mayHaveExpiredMembers, wanted < count / 64 else { return nil }
        var (sample, seen) = ([StringValue](), Set<[UInt8]>())
        for _ in 0..<16 * wanted + 64 where sample.count < wanted {
            let member = randomMember()
            if contains(member), seen.insert(member.withBytes { $0.array }).inserted { sample.append(member) }
        }
        return sample.count == wanted ? sample : nil
    }

    /// Visits all members, including expired ones that are not removed yet.
    public func forEachWithExpiry(_ body: (_ member: StringValue, _ expiry: Int64?) -> Void) {
        guard case .table(let table) = form else {
            return forEach { member in
                body(member, nil)
                return true
            }
        }
        table.forEach { element in
            body(.bytes(element.field), element.expiry)
            return true
        }
    }
}

extension Entry {
    /// Whether the value, which may be cold, is a set in which a member has an expiry.
    public var isVolatileSet: Bool {
        type == .set && (encoding == .hashTable ? elements.volatileCount > 0 : cold?.fieldExpiry != nil)
    }
}

/// Draws random members that have not expired. The set must not change meanwhile.
public struct MemberDraw {
    private let set: SetValue
    private let mayMiss: Bool
    /// Filled only if nearly all members have expired, so that drawing again and again could take very long.
    private var living: [StringValue] = []

    /// Returns nil if all members have expired.
    public init?(from set: SetValue) {
        self.set = set
        mayMiss = set.mayHaveExpiredMembers
        guard mayMiss, (0..<32).count(where: { _ in set.contains(set.randomMember()) }) < 3 else { return }
        set.forEach { member in
            living.append(member)
            return true
        }
        if living.isEmpty { return nil }
    }

    public func next() -> StringValue {
        guard living.isEmpty else { return living[set.keyspace.randomIndex(below: living.count)] }
        while true {
            let member = set.randomMember()
            if !mayMiss || set.contains(member) { return member }
        }
    }
}
