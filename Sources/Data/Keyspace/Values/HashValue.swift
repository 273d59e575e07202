// Hashes: fields with values, without duplicate fields. A field may have its own expiry.
//
// A small hash is a listpack in the bare form: field, value, field, value, …. A large one is a table of elements. A
// hash also becomes a table when a field gets an expiry.

public import ApusProtocol

/// A view of the hash that an entry holds.
///
/// `find` and `forEach` skip expired fields unless `lazyExpiry` is `.ignore`. `count` includes them until they are
/// removed.
@safe
public struct HashValue: AggregateValue {
    public static var type: ValueType { .hash }

    let entry: Entry
    @safe unowned(unsafe) let keyspace: Keyspace

    public init(entry: Entry, keyspace: Keyspace) {
        self.entry = entry
        self.keyspace = keyspace
    }

    public static func makeEmpty(in keyspace: Keyspace) -> Aggregate {
        unsafe Aggregate(.hash, .listpack, base: Listpack(.bare, memory: keyspace.memory).base)
    }

    /// Whether the hash is a listpack.
    var isSmall: Bool { @inline(__always) get { entry.isListpack } }

    var pack: Listpack {
        @inline(__always) get { unsafe Listpack(base: entry.structure) }
        nonmutating set { entry.aggregate = unsafe Aggregate(.hash, .listpack, base: newValue.base) }
    }

    var table: ElementTable { @inline(__always) get { unsafe ElementTable(base: entry.structure) } }
    private var journal: Journal? { @inline(__always) get { keyspace.journal(of: entry) } }

    /// The number of fields. This includes expired fields that are not removed yet.
    public var count: Int { isSmall ? pack.count / 2 : table.count }

    // MARK: Fields

    /// A field of the hash. It is valid until the next change of the hash.
    public struct Found {
        public let value: StringValue
        /// The time at which the field expires, in Unix milliseconds.
        public let expiry: Int64?
        fileprivate let place: Position
    }

    fileprivate enum Position {
        /// The offset of the field in the listpack.
        case offset(Int)
        case element(ElementTable.ElementPosition)
    }

    @inline(__always)
    public func find(_ field: Bytes) -> Found? {
        guard let found = findIncludingExpired(field) else { return nil }
        guard let expiry = found.expiry else { return found }
        return keyspace.isExpired(expiry) ? nil : found
    }

    /// Finds `field`, even if it has expired but is not removed yet.
    @inline(__always)
    public func findIncludingExpired(_ field: Bytes) -> Found? {
        guard isSmall else {
            let table = table
            guard let place = table.find(field, hash: hash(field)) else { return nil }
            let element = table[place]
            return Found(value: .bytes(element.value), expiry: element.expiry, place: .element(place))
        }
        let pack = pack
        guard let offset = pack.find(field, from: pack.first, stride: 2) else { return nil }
        return Found(value: pack[pack.end(of: offset)], expiry: nil, place: .offset(offset))
    }

    /// Sets the value of `field`, and its expiry by `rule`. The bytes must not belong to this hash.
    ///
    /// - Returns: whether the field is new or had expired.
    @discardableResult
    public func set(_ field: Bytes, to value: Bytes, expiry rule: ExpiryRule = .discard) -> Bool {
        if isSmall, !rule.isTime, let isNew = setSmall(field, value) { return isNew }
        convert()
        return setLarge(field, value, rule)
    }

    private func setLarge(_ field: Bytes, _ value: Bytes, _ rule: ExpiryRule) -> Bool {
        let (table, hash) = (table, hash(field))
        let place = table.find(field, hash: hash)
        let previous = place.map { table[$0].expiry } ?? nil
        let isExpired = previous != nil && keyspace.isExpired(previous)  // Most fields have no expiry.
        let expiry: Int64? =
            switch rule {
            case .discard: nil
            case .keep: isExpired ? nil : previous
            case .at(let time): time
            }
        let element = Element(field: field, value: value, expiry: expiry)
        if keyspace.hasUndoLog { noteChange(of: field, at: place) }
        if let place {
            table.replace(at: place, with: element, in: keyspace.environment)
        } else {
            table.insert(element, hash: hash, in: keyspace.environment)
        }
        return place == nil || isExpired
    }

    @inline(never)
    private func noteChange(of field: Bytes, at place: ElementTable.ElementPosition?) {
        journal?.note(field: field, was: place.map { table[$0] })
    }

    /// Sets a field in the listpack. Returns whether the field is new, or nil if the listpack would exceed its limits.
    private func setSmall(_ field: Bytes, _ value: Bytes) -> Bool? {
        let limits = keyspace.limits
        guard max(field.count, value.count) <= limits.hashListpackByteCount else { return nil }
        var changed = pack
        let element = ListpackElement(value)
        guard changed.hasRoom(for: field.count + value.count + 64) else { return nil }
        if let offset = changed.find(field, from: changed.first, stride: 2) {
            changed.replace(at: changed.end(of: offset), with: element, memory: keyspace.memory)
            pack = changed
            return false
        }
        guard changed.count / 2 < limits.hashListpackCount else { return nil }
        changed.insert(ListpackElement(field), element, at: changed.endOffset, memory: keyspace.memory)
        pack = changed
        return true
    }

    public func remove(_ found: Found) {
        switch found.place {
        case .element(let place):
            journal?.note(table[place])
            table.remove(at: place, in: keyspace.environment)
        case .offset(let offset):
            var changed = pack
            changed.remove(at: offset, count: 2, memory: keyspace.memory)
            pack = changed
        }
    }

    // MARK: Expiry of fields

    /// Sets the expiry of `field`, in Unix milliseconds. Nil removes the expiry. `found` must be the current result of
    /// a search for `field`.
    public func setExpiry(_ expiry: Int64?, of field: Bytes, _ found: Found) {
        switch found.place {
        case .element(let place):
            journal?.note(table[place])
            table.setExpiry(expiry, at: place, memory: keyspace.memory)
        case .offset:
            guard let expiry else { return }
            convert()
            guard let place = table.find(field, hash: hash(field)) else {
                preconditionFailure("a field is missing after the conversion to a table")
            }
            table.setExpiry(expiry, at: place, memory: keyspace.memory)
        }
    }

    /// Whether any field has an expiry.
    public var isVolatile: Bool { !isSmall && table.volatileCount > 0 }

    /// Whether there may be expired fields. If false, there are none.
    var mayHaveExpiredFields: Bool { isVolatile && keyspace.isExpired(table.earliestExpiry) }

    // MARK: Small and large

    /// Converts the hash to a table at once if `count` fields would exceed the limits. `byteCount` is the length of the
    /// longest field or value. The caller may count duplicate fields twice.
    public func prepare(for count: Int, ofBytes byteCount: Int = 0) {
        let limits = keyspace.limits
        guard isSmall, count > limits.hashListpackCount || byteCount > limits.hashListpackByteCount else { return }
        convert()
    }

    /// Converts the hash to a table.
    public func convert() {
        guard isSmall else { return }
        let (small, large) = (pack, ElementTable(holdingValues: true, memory: keyspace.memory))
        forEach { field, value in
            field.withBytes { field in
                value.withBytes { value in
                    let element = Element(field: field, value: value)
                    large.insert(element, hash: hash(field), in: keyspace.environment)
                }
            }
            return true
        }
        entry.aggregate = unsafe Aggregate(.hash, .hashTable, base: large.base)
        small.free(to: keyspace.memory)
    }

    @inline(__always)
    private func hash(_ field: Bytes) -> UInt64 { keyspace.environment.hasher.hash(of: field) }

    /// Stops the process if an invariant is violated.
    public func checkInvariants() {
        guard isSmall else { return table.checkInvariants(in: keyspace.environment) }
        precondition(pack.isIntact && pack.form == .bare, "a listpack is invalid")
        precondition(pack.fieldShape(hasher: keyspace.environment.hasher) != nil, "a listpack contains a field twice")
    }
}

extension ExpiryRule {
    /// Whether the rule sets a time.
    fileprivate var isTime: Bool {
        guard case .at = self else { return false }
        return true
    }
}
