// Lists: a short list is one listpack, a long one a quicklist.

public import ApusProtocol

/// A view of the list that an entry holds.
///
/// Memory and thread: see `AggregateValue`. Lent elements are valid until the next change of this list.
@safe
public struct ListValue: AggregateValue {
    public static var type: ValueType { .list }

    public static func makeEmpty(in keyspace: Keyspace) -> Aggregate {
        unsafe Aggregate(.list, .listpack, base: Listpack(.bare, memory: keyspace.memory).base)
    }

    let entry: Entry
    @safe unowned(unsafe) let keyspace: Keyspace

    public init(entry: Entry, keyspace: Keyspace) {
        self.entry = entry
        self.keyspace = keyspace
    }

    public var count: Int { isShort ? pack.count : quicklist.count }

    private var isShort: Bool { @inline(__always) get { entry.isListpack } }
    private var pack: Listpack { @inline(__always) get { unsafe Listpack(base: entry.structure) } }
    private var quicklist: Quicklist { @inline(__always) get { unsafe Quicklist(base: entry.structure) } }
    private var memory: Memory { keyspace.memory }
    private var journal: Journal? { @inline(__always) get { keyspace.journal(of: entry) } }
    private var limit: ListNodeLimit {
        ListNodeLimit(keyspace.limits.listNodeSize, aloneFrom: keyspace.limits.listAloneByteCount)
    }

    // MARK: Reading

    /// The first or last element. The list must not be empty.
    public func element(at end: ListEnd) -> StringValue {
        isShort ? pack.element(at: end) : quicklist.element(at: end)
    }

    /// Lends the element at `index`, which must exist.
    @inline(__always)
    public func withElement(at index: Int, _ body: (StringValue) -> Void) {
        if isShort { body(pack.element(atIndex: index)) } else { quicklist.withElement(at: index, body) }
    }

    /// Visits the elements from `index` on, towards the tail or backwards, until `body` returns false.
    @inline(__always)
    public func visit(from index: Int, backwards: Bool = false, _ body: (StringValue) -> Bool) {
        if isShort {
            if index >= 0 { _ = pack.visit(from: index, backwards: backwards, body) }
        } else {
            quicklist.visit(from: index, backwards: backwards, body)
        }
    }

    /// Visits the elements in `range`, which must be in bounds.
    @inline(__always)
    public func forEach(in range: Range<Int>, _ body: (StringValue) -> Void) {
        guard !range.isEmpty else { return }
        var left = range.count
        visit(from: range.lowerBound) { element in
            body(element)
            left -= 1
            return left > 0
        }
    }

    /// Visits the nodes with their content as it is stored, for saving the list.
    public func forEachNode(_ body: (ListNodeContent) -> Void) {
        guard !isShort else { return body(.listpack(pack)) }
        let quicklist = quicklist
        for index in 0..<quicklist.nodeCount { quicklist[index].withContent(body) }
    }

    public var nodeCount: Int { isShort ? 1 : quicklist.nodeCount }

    // MARK: Changing

    /// - Parameter text: its bytes must not belong to this list.
    public func push(_ text: Bytes, at end: ListEnd) {
        if isShort {
            let element = ListpackElement(text)
            var pack = pack
            if limit.hasRoom(in: pack, count: pack.count, for: element) {
                pack.push(element, at: end, memory: memory)
                return store(pack)
            }
            convertToQuicklist()
        }
        journal?.noteSplice(of: end == .head ? 0..<0 : count..<count, by: 1, in: self)
        quicklist.push(text, at: end, limit: limit, memory: memory)
    }

    /// Inserts `text` before the element at `index`, or at the tail.
    public func insert(_ text: Bytes, at index: Int) {
        if isShort {
            let element = ListpackElement(text)
            var pack = pack
            if limit.hasRoom(in: pack, count: pack.count, for: element) {
                pack.insert(element, beforeIndex: index, memory: memory)
                return store(pack)
            }
            convertToQuicklist()
        }
        journal?.noteSplice(of: index..<index, by: 1, in: self)
        quicklist.insert(text, at: index, limit: limit, memory: memory)
    }

    /// Replaces the element at `index`, which must exist, by `text`.
    public func replace(at index: Int, with text: Bytes) {
        if isShort {
            let element = ListpackElement(text)
            var pack = pack
            guard let offset = pack.offset(ofIndex: index) else { preconditionFailure("the index is out of bounds") }
            let growth = element.byteCount(in: .full) - pack.fullByteCount(at: offset)
            if pack.hasRoom(for: growth, inFull: limit.byteCount), !limit.isExceeded(by: element) {
                pack.exchange(at: offset, with: element, memory: memory)
                return store(pack)
            }
            convertToQuicklist()
        }
        journal?.noteSplice(of: index..<index + 1, by: 1, in: self)
        quicklist.replace(at: index, with: text, limit: limit, memory: memory)
        convertToListpackIfSmall()
    }

    /// Removes the elements in `range`, which must be in bounds.
    public func remove(_ range: Range<Int>) {
        if isShort {
            var pack = pack
            pack.removeElements(range, memory: memory)
            return store(pack)
        }
        journal?.noteSplice(of: range, in: self)
        quicklist.remove(range, limit: limit, memory: memory)
        convertToListpackIfSmall()
    }

    /// Lends the first or last element to `body`, and then removes it. The list must not be empty.
    @inline(__always)
    public func pop(at end: ListEnd, _ body: (StringValue) -> Void) {
        if isShort {
            var pack = pack
            pack.pop(at: end, memory: memory, body)
            return store(pack)
        }
        journal?.noteSplice(of: end == .head ? 0..<1 : count - 1..<count, in: self)
        quicklist.pop(at: end, limit: limit, memory: memory, body)
        if quicklist.nodeCount <= 1 { convertToListpackIfSmall() }
    }

    /// Removes `count` elements at one end. The list must have that many.
    public func remove(_ count: Int, at end: ListEnd) {
        let all = self.count
        remove(end == .head ? 0..<count : all - count..<all)
    }

    /// Removes up to `most` elements that are equal to `sought`, starting at the head or at the tail. Returns their
    /// number.
    public func remove(_ sought: SearchText, atMost most: Int, backwards: Bool) -> Int {
        let removed: Int
        if isShort {
            var pack = pack
            removed = pack.remove(sought, atMost: most, backwards: backwards, memory: memory)
            store(pack)
        } else {
            journal?.noteRemoval(of: sought, atMost: most, backwards: backwards, in: self)
            removed = quicklist.remove(sought, atMost: most, backwards: backwards, limit: limit, memory: memory)
            convertToListpackIfSmall()
        }
        return removed
    }

    /// Replaces elements of a quicklist for a `Journal`, which notes the change itself.
    func splice(_ range: Range<Int>, with elements: PackedElements) {
        quicklist.remove(range, limit: limit, memory: memory)
        for number in 0..<elements.count {
            // Both orders use `push` at their end of the list, which fills the nodes.
            let (element, index) =
                range.lowerBound == 0 ? (elements.count - 1 - number, 0) : (number, range.lowerBound + number)
            elements.withElement(element) { quicklist.insert($0, at: index, limit: limit, memory: memory) }
        }
    }

    /// Appends the elements of an untrusted listpack in RDB format. Returns whether it is valid.
    public func append(listpack bytes: Bytes) -> Bool {
        // A snapshot would pin a huge listpack, but listpacks are changed in place.
        guard bytes.count < PinnedBytes.leastByteCount / 2 else {
            guard Listpack.isValid(bytes) else { return false }
            Listpack.forEachElement(of: bytes) { $0.withBytes { push($0, at: .tail) } }
            return true
        }
        guard let pack = Listpack(loadingList: bytes, memory: memory) else { return false }
        append(adopting: pack, fullByteCount: bytes.count)
        return true
    }

    private func append(adopting pack: Listpack, fullByteCount: Int) {
        guard !pack.isEmpty else { return pack.free(to: memory) }
        if isShort {
            if self.pack.isEmpty, fullByteCount <= limit.byteCount, pack.count <= limit.count {
                self.pack.free(to: memory)
                return store(pack)
            }
            convertToQuicklist()
        }
        quicklist.append(adopting: pack, memory: memory)
    }

    // MARK: Encodings

    @inline(__always)
    private func store(_ pack: Listpack) {
        // Most changes do not move the block.
        if unsafe isShort && pack.base == entry.structure { return }
        unsafe entry.aggregate = Aggregate(.list, .listpack, base: pack.base)
    }

    /// Converts the listpack to a quicklist.
    private func convertToQuicklist() {
        let depth = keyspace.limits.listCompressDepth
        let quicklist = Quicklist(adopting: pack, compressDepth: depth, memory: memory)
        unsafe entry.aggregate = Aggregate(.list, .quicklist, base: quicklist.base)
    }

    /// Converts a quicklist that has become short to a listpack.
    func convertToListpackIfSmall() {
        if let journal { return journal.mayShrink = quicklist.nodeCount <= 1 }
        if let pack = quicklist.unwrap(within: limit, memory: memory) {
            store(pack)
        } else if quicklist.count == 0 {
            quicklist.free(to: memory)
            store(Listpack(.bare, memory: memory))
        }
    }

    public func checkInvariants() {
        guard isShort else { return quicklist.checkInvariants() }
        precondition(pack.isIntactInList, "a listpack is not valid in a list")
    }
}
