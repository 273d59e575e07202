// Parses stream ids and ranges of ids, finds groups and consumers, and writes entries to replies.

internal import ApusKeyspace
internal import ApusProtocol

/// The errors about `IDS count id ...`, whose texts depend on the command.
struct IDListErrors {
    let missing: CommandError
    let invalidCount: CommandError
    let tooFewIDs: CommandError
}

extension Call {
    /// Returns the argument at `index` as the id of an entry.
    func streamID(_ index: Int, missingSequence: UInt64 = 0) throws(CommandError) -> StreamID {
        guard let id = StreamID(arguments[index], missingSequence: missingSequence) else { throw .invalidStreamID }
        return id
    }

    /// Throws an error unless all arguments in `range` are ids. A command calls this before it changes anything.
    func checkStreamIDs(_ range: Range<Int>) throws(CommandError) {
        for index in range { _ = try streamID(index) }
    }

    /// Returns the positions of the ids in the last `IDS count id ...` from `start` on.
    ///
    /// - Parameter option: parses another option at an index and returns the position of the next one.
    func streamIDs(
        amongWordsFrom start: Int,
        orThrow errors: IDListErrors,
        _ option: (Int) throws(CommandError) -> Int
    ) throws(CommandError) -> Range<Int> {
        var (index, ids) = (start, 0..<0)
        while index < arguments.count {
            guard arguments[index].isWord("IDS"), index + 1 < arguments.count else {
                index = try option(index)
                continue
            }
            guard let count = parseInteger(arguments[index + 1]), count > 0 else { throw errors.invalidCount }
            let first = index + 2
            guard count <= arguments.count - first else { throw errors.tooFewIDs }
            ids = first..<first + Int(count)
            index = ids.upperBound
        }
        guard !ids.isEmpty else { throw errors.missing }
        try checkStreamIDs(ids)
        return ids
    }

    /// Returns the argument at `index` as the first id of a range: `-`, an id, or an excluded id after a parenthesis.
    func rangeStart(_ index: Int) throws(CommandError) -> StreamID {
        let (id, isExcluded) = try rangeLimit(index, missingSequence: 0)
        guard isExcluded else { return id }
        guard let next = id.next else { throw .text("ERR invalid start ID for the interval") }
        return next
    }

    /// Returns the argument at `index` as the last id of a range: `+`, an id, or an excluded id after a parenthesis.
    func rangeEnd(_ index: Int) throws(CommandError) -> StreamID {
        let (id, isExcluded) = try rangeLimit(index, missingSequence: .max)
        guard isExcluded else { return id }
        guard let previous = id.previous else { throw .text("ERR invalid end ID for the interval") }
        return previous
    }

    private func rangeLimit(
        _ index: Int,
        missingSequence: UInt64
    ) throws(CommandError) -> (StreamID, isExcluded: Bool) {
        let text = arguments[index]
        guard text.count > 1, text[0] == UInt8(ascii: "(") else {
            return (try streamIDOrEnd(index, missingSequence: missingSequence), false)
        }
        guard let id = StreamID(text[1..<text.count], missingSequence: missingSequence) else {
            throw .invalidStreamID
        }
        return (id, true)
    }

    /// Returns the argument at `index` as an id. `-` means the lowest possible id, and `+` the greatest.
    func streamIDOrEnd(_ index: Int, missingSequence: UInt64 = 0) throws(CommandError) -> StreamID {
        if arguments[index].isOnly("-") { return .zero }
        if arguments[index].isOnly("+") { return .greatest }
        return try streamID(index, missingSequence: missingSequence)
    }

    /// Returns the stream at the key at `keyIndex` and its group with the name at `groupIndex`.
    func findGroup(_ keyIndex: Int, _ groupIndex: Int) throws(CommandError) -> (StreamValue, StreamGroup) {
        guard let value = try find(key(keyIndex), as: StreamValue.self),
            let group = value.group(named: arguments[groupIndex])
        else { throw .noSuchKeyOrGroup(keyAt: keyIndex, groupAt: groupIndex) }
        return (value, group)
    }

    /// Returns the consumer named at `index`, and creates it if necessary. Its last-seen time becomes the current time.
    ///
    /// - Parameter keyIndex: the position of the stream's key.
    func consumer(
        _ index: Int,
        of group: StreamGroup,
        in value: StreamValue,
        under keyIndex: Int
    ) -> StreamConsumer {
        if let consumer = value.consumer(named: arguments[index], of: group) {
            consumer.seenTime = now
            // Only its effects remain of a call on drafts. A claim of nothing sets the time.
            if drafts != nil { propagate("XCLAIM", arguments[keyIndex], group.name, arguments[index], 0, "0-0") }
            return consumer
        }
        noteChange(ofKeyAt: keyIndex)
        notify(.stream("xgroup-createconsumer"), key(keyIndex))
        propagate("XGROUP", "CREATECONSUMER", arguments[keyIndex], group.name, arguments[index])
        return value.addConsumer(arguments[index], to: group, seen: now, active: -1)
    }
}

extension Bytes {
    /// Whether the text consists of this character only.
    @inline(__always)
    func isOnly(_ character: Unicode.Scalar) -> Bool { count == 1 && self[0] == UInt8(ascii: character) }
}

extension ReplyBuffer {
    func bulk(_ id: StreamID) { id.withText { bulk($0) } }

    /// Replies with the name of the entry's consumer; an empty name if XNACK has released the entry.
    func owner(of pending: PendingEntry) { if let owner = pending.consumer { bulk(owner.name) } else { bulk("") } }

    /// Replies with the id and an array of fields and values. The caller adds `more` elements to the outer array.
    func entry(_ entry: StreamEntry, more: Int = 0) {
        array(2 + more)
        bulk(entry.id)
        array(entry.fieldCount * 2)
        entry.forEachField { field, value in
            bulk(field)
            bulk(value)
        }
    }

    /// Writes the entry with `id`. Returns false if it does not exist.
    @discardableResult
    func entry(_ id: StreamID, of value: StreamValue, more: Int = 0) -> Bool {
        var isThere = false
        value.forEach(from: id, through: id) {
            isThere = true
            entry($0, more: more)
            return false
        }
        return isThere
    }

    /// Replies with the entries of a range as an array: at most `most`, or all if that is 0.
    func entries(
        of value: StreamValue,
        from first: StreamID = .zero,
        through last: StreamID = .greatest,
        backwards: Bool = false,
        atMost most: Int = 0
    ) {
        let opening = openArray()
        var count = 0
        value.forEach(from: first, through: last, backwards: backwards) {
            entry($0)
            count += 1
            return count != most
        }
        closeArray(opening, count: count)
    }
}
