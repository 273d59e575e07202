// Notes the elements of large hashes, sets, sorted sets and lists, and the bytes of long strings, before they change.

internal import ApusProtocol

extension Journal {
    // MARK: Hashes and sets

    /// - Parameter former: nil if the field is new.
    func note(field: Bytes, was former: Element?) {
        let (name, value, expiry) = (field.array, former?.value.array, former?.expiry)
        record(byteCount: name.count + (value?.count ?? 0)) { entry, keyspace in
            let hash = HashValue(entry: entry, keyspace: keyspace)
            name.withBytes { name in
                guard let value else { return hash.findIncludingExpired(name).map(hash.remove) ?? () }
                value.withBytes { _ = hash.set(name, to: $0, expiry: expiry.map(ExpiryRule.at) ?? .discard) }
            }
        }
    }

    func note(_ field: Element) { note(field: field.field, was: field) }

    /// - Parameter former: nil if the member is new.
    func note(member: Bytes, was former: Element?) {
        let (name, wasPresent, expiry) = (member.array, former != nil, former?.expiry)
        record(byteCount: name.count) { entry, keyspace in
            let set = SetValue(entry: entry, keyspace: keyspace)
            name.withBytes { if wasPresent { set.put($0, expiry: expiry) } else { set.remove($0) } }
        }
    }

    // MARK: Sorted sets

    /// - Parameter score: nil if the member is new.
    func note(member: Bytes, hadScore score: Double?) {
        let name = member.array
        record(byteCount: name.count) { entry, keyspace in
            let set = SortedSetValue(entry: entry, keyspace: keyspace)
            name.withBytes { name in
                switch (set.find(name), score) {
                case (let found?, let score?): set.setScore(score, of: found)
                case (let found?, nil): set.remove(found)
                case (nil, let score?): set.insert(name, score: score)
                case (nil, nil): break
                }
            }
        }
    }

    func noteRemoval(of ranks: Range<Int>, in set: SortedSetValue) {
        var (members, scores) = (PackedElements(), [Double]())
        set.forEach(in: ranks) { member, score in
            members.append(member)
            scores.append(score)
        }
        record(byteCount: members.byteCount + 8 * scores.count) { [members, scores] entry, keyspace in
            let set = SortedSetValue(entry: entry, keyspace: keyspace)
            keyspace.journal(of: entry)?.record { SortedSetValue(entry: $0, keyspace: $1).remove(ranks) }
            for index in scores.indices {
                members.withElement(index) { set.members.insert($0, score: scores[index], in: keyspace.environment) }
            }
        }
    }

    // MARK: Lists

    /// Notes that `count` other elements take the place of those in `range`.
    func noteSplice(of range: Range<Int>, by count: Int = 0, in list: ListValue) {
        var former = PackedElements()
        list.forEach(in: range) { former.append($0) }
        recordSplice(of: range.lowerBound..<range.lowerBound + count, by: former)
    }

    /// Notes the elements that `ListValue.remove` finds with these arguments.
    func noteRemoval(of sought: SearchText, atMost most: Int, backwards: Bool, in list: ListValue) {
        var (index, found, former) = (backwards ? list.count - 1 : 0, [Int](), PackedElements())
        list.visit(from: index, backwards: backwards) { element in
            if found.count < most, sought.isEqual(to: element) {
                if found.isEmpty { former.append(element) }
                found.append(index)
            }
            index += backwards ? -1 : 1
            return found.count < most
        }
        guard !found.isEmpty else { return }
        let indices = backwards ? found.reversed() : found
        record(byteCount: former.byteCount + 8 * indices.count) { [former] entry, keyspace in
            keyspace.journal(of: entry)?.record { entry, keyspace in
                let list = ListValue(entry: entry, keyspace: keyspace)
                former.withElement(0) { _ = list.remove(SearchText($0), atMost: indices.count, backwards: backwards) }
            }
            for index in indices { ListValue(entry: entry, keyspace: keyspace).splice(index..<index, with: former) }
        }
    }

    private func recordSplice(of range: Range<Int>, by elements: PackedElements) {
        record(byteCount: elements.byteCount) { entry, keyspace in
            let list = ListValue(entry: entry, keyspace: keyspace)
            keyspace.journal(of: entry)?.noteSplice(of: range, by: elements.count, in: list)
            list.splice(range, with: elements)
        }
    }

    // MARK: Strings

    func note(bytes range: Range<Int>, of block: StringBlock) {
        let former = block.bytes[range].array
        record(byteCount: former.count) { entry, keyspace in
            keyspace.journal(of: entry)?.note(bytes: range, of: entry.block)
            former.withBytes { entry.block.mutableBytes.write($0, at: range.lowerBound) }
        }
    }

    /// Notes that the bytes from `offset` on, and the length, change within the capacity of the block.
    func noteEnd(from offset: Int, of block: StringBlock) {
        let former = block.bytes[offset..<block.count].array
        record(byteCount: former.count) { entry, keyspace in
            keyspace.journal(of: entry)?.noteEnd(from: offset, of: entry.block)
            entry.block.count = offset + former.count
            former.withBytes { entry.block.mutableBytes.write($0, at: offset) }
        }
    }
}

/// Copies of elements, without an allocation for each.
struct PackedElements {
    private var bytes: [UInt8] = []
    private var ends: [Int] = []

    var count: Int { ends.count }
    var byteCount: Int { bytes.count + 8 * ends.count }

    mutating func append(_ element: StringValue) {
        element.withBytes { bytes.append($0) }
        ends.append(bytes.count)
    }

    func withElement(_ index: Int, _ body: (Bytes) -> Void) {
        bytes.withBytes { body($0[(index > 0 ? ends[index - 1] : 0)..<ends[index]]) }
    }
}
