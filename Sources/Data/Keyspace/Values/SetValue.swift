// Sets: collections without duplicates. A small set is a sorted array of integers or a listpack in the bare form. A
// large one is a hash table, and so is one in which a member has an expiry.

public import ApusProtocol

/// A view of the set that an entry holds.
///
/// Lookups and visits skip expired members unless `lazyExpiry` is `.ignore`. For `count`, `insert` and `remove`, they exist
/// until they are removed.
public struct SetValue: AggregateValue {
    public static var type: ValueType { .set }

    let entry: Entry
    @safe unowned(unsafe) let keyspace: Keyspace

    public init(entry: Entry, keyspace: Keyspace) {
        self.entry = entry
        self.keyspace = keyspace
    }

    public static func makeEmpty(in keyspace: Keyspace) -> Aggregate {
        unsafe Aggregate(.set, .integerSet, base: IntegerSet(memory: keyspace.memory).base)
    }

    /// The structure that contains the members.
    enum Form {
        case integers(IntegerSet)
        case listpack(Listpack)
        case table(ElementTable)
    }

    var form: Form {
        @inline(__always) get {
            let aggregate = entry.aggregate
            switch aggregate.encoding {
            case .integerSet: return unsafe .integers(IntegerSet(base: aggregate.base))
            case .listpack: return unsafe .listpack(Listpack(base: aggregate.base))
            default:
                precondition(aggregate.encoding == .hashTable, "the encoding is not valid for a set")
                return unsafe .table(ElementTable(base: aggregate.base))
            }
        }
    }

    var journal: Journal? { @inline(__always) get { keyspace.journal(of: entry) } }

    /// Makes the entry point to the structure after a change.
    func store(_ form: Form) {
        switch form {
        case .integers(let integers): unsafe entry.aggregate = Aggregate(.set, .integerSet, base: integers.base)
        case .listpack(let pack): unsafe entry.aggregate = Aggregate(.set, .listpack, base: pack.base)
        case .table(let table): unsafe entry.aggregate = Aggregate(.set, .hashTable, base: table.base)
        }
    }

    public var count: Int {
        switch form {
        case .integers(let integers): integers.count
        case .listpack(let pack): pack.count
        case .table(let table): table.count
        }
    }

    /// The members, if they are stored as integers.
    public var integers: IntegerSet? {
        guard case .integers(let integers) = form else { return nil }
        return integers
    }

    /// The members, if they are stored as a listpack. It is valid until the next change of the set.
    public var listpack: Listpack? {
        guard case .listpack(let pack) = form else { return nil }
        return pack
    }

    // MARK: Members

    public func contains(_ member: Bytes) -> Bool {
        switch form {
        case .integers(let integers): parseInteger(member).map(integers.contains) ?? false
        case .listpack(let pack): pack.find(member, from: pack.first) != nil
        case .table(let table):
            table.find(member, hash: hash(member)).map { table.volatileCount == 0 || isLiving(table[$0]) } ?? false
        }
    }

    /// - Parameter member: an integer is treated like its text.
    public func contains(_ member: StringValue) -> Bool {
        if case .integer(let number) = member, case .integers(let integers) = form { return integers.contains(number) }
        return member.withBytes { contains($0) }
    }

    /// Inserts `member`, whose bytes must not belong to this set.
    ///
    /// - Returns: whether it is new.
    @discardableResult
    public func insert(_ member: Bytes) -> Bool {
        switch form {
        case .table(let table):
            let hash = hash(member)
            guard table.find(member, hash: hash) == nil else { return false }
            journal?.note(member: member, was: nil)
            table.insert(Element(field: member), hash: hash, in: keyspace.environment)
            return true
        case .listpack(let pack): return insert(member, into: pack)
        case .integers(let integers):
            guard let number = parseInteger(member) else { return insert(text: member, into: integers) }
            return insert(number, into: integers)
        }
    }

    /// - Parameter member: an integer is treated like its text.
    @discardableResult
    public func insert(_ member: StringValue) -> Bool {
        if case .integer(let number) = member, case .integers(let integers) = form {
            return insert(number, into: integers)
        }
        return member.withBytes { insert($0) }
    }

    /// - Parameter member: its bytes must not belong to this set.
    /// - Returns: whether it was a member.
    @discardableResult
    public func remove(_ member: Bytes) -> Bool {
        switch form {
        case .integers(var integers):
            guard let number = parseInteger(member), integers.remove(number, memory: keyspace.memory) else {
                return false
            }
            store(.integers(integers))
            return true
        case .listpack(var pack):
            guard let offset = pack.find(member, from: pack.first) else { return false }
            pack.remove(at: offset, memory: keyspace.memory)
            store(.listpack(pack))
            return true
        case .table(let table):
            guard let place = table.find(member, hash: hash(member)) else { return false }
            journal?.note(member: member, was: table[place])
            table.remove(at: place, in: keyspace.environment)
            return true
        }
    }

    /// Visits the members until `body` returns false. `body` must not change this set.
    @inline(__always)
    public func forEach(while body: (StringValue) -> Bool) {
        switch form {
        case .integers(let integers):
            for index in 0..<integers.count { guard body(.integer(integers[index])) else { return } }
        case .listpack(let pack):
            var offset = pack.first
            while let here = offset {
                guard body(pack[here]) else { return }
                offset = pack.next(after: here)
            }
        case .table(let table): table.forEach { !isLiving($0) || body(.bytes($0.field)) }
        }
    }

    /// Visits the next members from `cursor` on, and returns the next cursor. A scan begins with the cursor 0, and ends
    /// when the result is 0. A small set is visited in one call, a large one some buckets at a time. Every member that
    /// exists from the start of a scan to its end is visited.
    ///
    /// - Parameter count: the approximate number of members to visit. The call also ends after about ten times as many
    ///   buckets.
    public func scan(from cursor: UInt64, count: Int, _ body: (StringValue) -> Void) -> UInt64 {
        guard case .table(let table) = form else {
            forEach { member in
                body(member)
                return true
            }
            return 0
        }
        return table.scan(from: cursor, count: count) { if isLiving($0) { body(.bytes($0.field)) } }
    }

    // MARK: Random members

    /// Lends a random member, each with about the same probability. It may have expired. The set must not be empty.
    public func randomMember() -> StringValue {
        switch form {
        case .integers(let integers): return .integer(integers[keyspace.randomIndex(below: integers.count)])
        case .listpack(let pack):
            guard let offset = pack.offset(ofIndex: keyspace.randomIndex(below: pack.count)) else {
                preconditionFailure("a listpack has fewer elements than were counted")
            }
            return pack[offset]
        case .table(let table): return .bytes(table[table.randomPlace(using: &keyspace.random)].field)
        }
    }

    /// Visits `count` different random members, or all if there are fewer. Each has about the same probability.
    public func forEachOfSample(_ count: Int, _ body: (StringValue) -> Void) {
        if let sample = quickSampleBesideExpired(count) { return sample.forEach(body) }
        let total = unexpiredCount
        if case .table(let table) = form, total == table.count, count < total / 3 {
            return keyspace.forEachOfSample(of: table, count: count) { body(.bytes($0.field)) }
        }
        var (left, wanted) = (total, min(count, total))
        forEach { member in
            // Selection sampling: choosing with the probability `wanted / left` gives a uniform sample.
            if keyspace.randomIndex(below: left) < wanted {
                body(member)
                wanted -= 1
            }
            left -= 1
            return wanted > 0
        }
    }

    /// Lends a random member to `body`, and then removes it. It may have expired. The set must not be empty.
    public func removeRandomMember(_ body: (StringValue) -> Void) {
        switch form {
        case .integers(var integers):
            let number = integers[keyspace.randomIndex(below: integers.count)]
            body(.integer(number))
            _ = integers.remove(number, memory: keyspace.memory)
            store(.integers(integers))
        case .listpack(var pack):
            guard let offset = pack.offset(ofIndex: keyspace.randomIndex(below: pack.count)) else {
                preconditionFailure("a listpack has fewer elements than were counted")
            }
            body(pack[offset])
            pack.remove(at: offset, memory: keyspace.memory)
            store(.listpack(pack))
        case .table(let table):
            let place = table.randomPlace(using: &keyspace.random)
            body(.bytes(table[place].field))
            journal?.note(member: table[place].field, was: table[place])
            table.remove(at: place, in: keyspace.environment)
        }
    }

    /// Stops the process if an invariant is violated.
    public func checkInvariants() {
        switch form {
        case .integers(let integers):
            let indices = 0..<max(0, integers.count - 1)
            precondition(indices.allSatisfy { integers[$0] < integers[$0 + 1] }, "the integers of a set are not sorted")
        case .listpack(let pack): precondition(pack.isIntact && pack.form == .bare, "a listpack is invalid")
        case .table(let table): table.checkInvariants(in: keyspace.environment)
        }
    }

    func hash(_ member: Bytes) -> UInt64 { keyspace.environment.hasher.hash(of: member) }
}

// MARK: - Encodings

extension SetValue {
    /// The maximum number of integers in a sorted array, whatever `set-max-intset-entries` is.
    private static let mostIntegers = 1 << 29

    /// Chooses the encoding for `count` members that are about to be inserted, of which `first` is the first. An empty
    /// set gets the encoding that suits these members. Any other set becomes a table if `count` alone exceeds the limit
    /// of its encoding.
    public func prepare(for count: Int, beginningWith first: Bytes) {
        let limits = keyspace.limits
        switch form {
        case .integers(let integers) where integers.count == 0:
            let isInteger = parseInteger(first) != nil
            if isInteger, count <= limits.setIntegerCount { return }
            if count <= limits.setListpackCount { makeListpack(of: integers) } else { makeTable() }
        case .integers: if count > limits.setIntegerCount { makeTable() }
        case .listpack: if count > limits.setListpackCount { makeTable() }
        case .table: break
        }
    }

    /// Converts the set to a sorted array if all members are integers and there are not too many.
    public func makeIntegersIfPossible() {
        guard entry.encoding != .integerSet, count <= min(keyspace.limits.setIntegerCount, Self.mostIntegers) else {
            return
        }
        var isOfIntegers = true
        forEach { member in
            isOfIntegers = member.withBytes { parseInteger($0) } != nil
            return isOfIntegers
        }
        guard isOfIntegers else { return }
        var integers = IntegerSet(memory: keyspace.memory)
        forEach { member in
            if let number = member.withBytes({ parseInteger($0) }) {
                _ = integers.insert(number, memory: keyspace.memory)
            }
            return true
        }
        exchange(for: .integers(integers))
    }

    /// Replaces this set, which must be empty, by a set of integers in RDB format.
    ///
    /// - Returns: whether `bytes` are valid.
    public func takeIntegers(from bytes: Bytes) -> Bool {
        guard IntegerSet.isValid(serialized: bytes) else { return false }
        let integers = IntegerSet(serialized: bytes, memory: keyspace.memory)
        exchange(for: .integers(integers))
        if integers.count > min(keyspace.limits.setIntegerCount, Self.mostIntegers) { makeTable() }
        return true
    }

    /// Replaces this set, which must be empty, by a small set in RDB format.
    ///
    /// - Returns: whether the listpack is valid and has no duplicates.
    public func takeListpack(from bytes: Bytes) -> Bool {
        guard let pack = Listpack(loading: bytes, memory: keyspace.memory) else { return false }
        return take(pack)
    }

    /// Fills an empty set that `prepare` has made a listpack, without a search and an allocation for each member.
    ///
    /// - Returns: whether there are no duplicates.
    public func take(_ members: [Bytes]) -> Bool {
        guard members.allSatisfy({ $0.count <= keyspace.limits.setListpackByteCount }),
            let pack = Listpack(of: members.map(ListpackElement.init), memory: keyspace.memory)
        else { return members.allSatisfy { insert($0) } }
        return take(pack)
    }

    private func take(_ pack: Listpack) -> Bool {
        exchange(for: .listpack(pack))
        guard !pack.hasDuplicates(stride: 1, hasher: keyspace.environment.hasher) else { return false }
        if pack.count > keyspace.limits.setListpackCount { makeTable() }
        return true
    }

    private func insert(_ number: Int64, into integers: IntegerSet) -> Bool {
        var integers = integers
        guard integers.insert(number, memory: keyspace.memory) else { return false }
        store(.integers(integers))
        if integers.count > min(keyspace.limits.setIntegerCount, Self.mostIntegers) { makeTable() }
        return true
    }

    /// Converts a set of integers to a listpack or a table, and inserts a member that is not an integer.
    private func insert(text: Bytes, into integers: IntegerSet) -> Bool {
        let limits = keyspace.limits
        let longest = integers.count == 0 ? 0 : max(digits(integers[0]), digits(integers[integers.count - 1]))
        // An integer takes at most ten bytes in a listpack.
        if integers.count < min(limits.setListpackCount, Listpack.greatestByteCount / 11),
            max(text.count, longest) <= limits.setListpackByteCount
        {
            makeListpack(of: integers)
        } else {
            makeTable()
        }
        return insert(text)
    }

    private func digits(_ number: Int64) -> Int { integerTextByteCount(number) }

    private func insert(_ member: Bytes, into pack: Listpack) -> Bool {
        guard pack.find(member, from: pack.first) == nil else { return false }
        let limits = keyspace.limits
        let element = ListpackElement(member)
        guard pack.count < limits.setListpackCount, member.count <= limits.setListpackByteCount,
            pack.hasRoom(for: element.byteCount(in: .full))
        else {
            makeTable()
            return insert(member)
        }
        var pack = pack
        pack.append(element, memory: keyspace.memory)
        store(.listpack(pack))
        return true
    }

    private func makeListpack(of integers: IntegerSet) {
        var pack = Listpack(.bare, memory: keyspace.memory)
        for index in 0..<integers.count { pack.append(ListpackElement(integers[index]), memory: keyspace.memory) }
        exchange(for: .listpack(pack))
    }

    /// Converts the set to a hash table.
    public func makeTable() {
        if case .table = form { return }
        let table = ElementTable(holdingValues: false, memory: keyspace.memory)
        forEach { member in
            member.withBytes { table.insert(Element(field: $0), hash: hash($0), in: keyspace.environment) }
            return true
        }
        exchange(for: .table(table))
    }

    private func exchange(for form: Form) {
        entry.aggregate.free(to: keyspace.memory)
        store(form)
    }
}

extension Element {
    /// Creates a member of a set.
    init(field: Bytes) { self.init(field: field, value: field[0..<0]) }
}

extension Keyspace {
    /// Visits `count` different random elements of a table, each with about the same probability. The table must have
    /// far more than `count` elements.
    func forEachOfSample(of table: ElementTable, count: Int, _ body: (Element) -> Void) {
        let drawn = ElementTable(holdingValues: false, memory: memory)
        defer { drawn.free(to: memory) }
        while drawn.count < count {
            let element = table[table.randomPlace(using: &random)]
            let hash = environment.hasher.hash(of: element.field)
            guard drawn.find(element.field, hash: hash) == nil else { continue }
            drawn.insert(Element(field: element.field), hash: hash, in: environment)
            body(element)
        }
    }

    /// A random number in 0 ..< `bound`. `bound` must be positive.
    func randomIndex(below bound: Int) -> Int { Int.random(in: 0..<bound, using: &random) }
}
