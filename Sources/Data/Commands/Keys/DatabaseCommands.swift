// Commands about whole databases: finding and counting keys, removing all of them, and swapping databases.

internal import ApusKeyspace
public import ApusProtocol

extension KeyCommands {
    // MARK: Finding keys

    static let keys = Command(
        "keys",
        "Returns all keys that match a pattern.",
        arity: .exactly(2),
        flags: .readonly,
        traits: .listsKeys,
        routing: .shards(.concatenation),
        group: .generic,
        since: "1.0.0",
        complexity: "O(N) where N is the number of keys in the database",
        categories: ["keyspace", "dangerous"],
        tips: ["request_policy:all_shards", "nondeterministic_output_order"],
        scope: .everything,
        syntax: "<pattern:pattern>"
    ) { call throws(CommandError) in
        try call.prepareToVisit(Self.count(call))
        let pattern = KeyPattern(call.arguments[1])
        let opening = call.reply.openArray()
        var count = 0
        forEachShownKey(call) { key in
            guard pattern.fits(key) else { return }
            call.reply.bulk(key)
            count += 1
        }
        call.reply.closeArray(opening, count: count)
    }

    static let scan = Command(
        "scan",
        "Iterates over the keys of the database.",
        arity: .atLeast(2),
        flags: .readonly,
        routing: .cursor,
        group: .generic,
        since: "2.8.0",
        history: ["6.0.0": "Takes `TYPE`."],
        complexity: "O(1) for a step; O(N) for all, where N is the number of keys in the database",
        tips: ["nondeterministic_output", "request_policy:special", "response_policy:special"],
        scope: .cursor(at: 1) { ScanOptions.count(in: $0) },
        syntax: "<cursor:integer> [MATCH <pattern:pattern>] [COUNT <count:integer>] [TYPE <type@6.0.0>]"
    ) { call throws(CommandError) in
        let cursor = try call.scanCursor(1)
        let options = try ScanOptions(call, from: 2, of: .keys)
        replyScan(from: cursor, count: options.count, call) { entry in
            options.fits(entry.key, typeName: call.shownTypeName(of: entry))
        } fitsDraft: { key, typeName in
            options.fits(key, typeName: typeName)
        }
    }

    /// Replies with the next cursor, and with those of about `count` keys that fit.
    ///
    /// - Parameter fitsDraft: tests a key that only the running transaction has.
    @inline(__always)
    static func replyScan(
        from cursor: ScanCursor,
        count: Int,
        _ call: Call,
        fits: (Entry) -> Bool,
        fitsDraft: (_ key: Bytes, _ typeName: StaticString) -> Bool
    ) {
        let opening = call.reply.openArray()
        var found = 0
        let next = scan(from: cursor, count: count, call) { entry in
            guard fits(entry), call.shows(entry) else { return }
            call.reply.bulk(entry.key)
            found += 1
        }
        call.drafts?.forEachNewKey(in: call.database, slots: PortableCursor.slots(from: cursor.number, to: next)) {
            guard fitsDraft($0, $1) else { return }
            call.reply.bulk($0)
            found += 1
        }
        call.reply.closeArray(opening, count: found)

        // In the reply, the cursor comes before the keys, but it is only known after the scan.
        let mark = call.reply.mark
        call.reply.array(2)
        withUnsignedText(next) { call.reply.bulk($0) }
        call.reply.moveForward(since: mark, to: opening)
    }

    /// Visits about `count` keys, and returns the next cursor.
    private static func scan(from start: ScanCursor, count: Int, _ call: Call, _ visit: (Entry) -> Void) -> UInt64 {
        guard !call.host.isRouted else {
            var cursor = PortableCursor(number: start.number)
            cursor.advance(by: count, call, visit)
            return cursor.number
        }
        var (cursor, left) = (start, count)
        var position: UInt64
        repeat {
            let keyspace = call.keyspace(ofSlot: cursor.partition(of: call.partitionCount))
            position = keyspace.scan(in: call.database, from: cursor.number, count: left) { entry in
                left -= 1
                visit(entry)
            }
            cursor = cursor.next(position, of: call.partitionCount)
        } while position == 0 && left > 0 && cursor.number != 0 && call.hold.covers(slot: Int(cursor.number))
        return cursor.number
    }

    static let randomkey = Command(
        "randomkey",
        "Returns a random key.",
        arity: .exactly(1),
        flags: .readonly,
        routing: .shards(.random),
        group: .generic,
        since: "1.0.0",
        tips: ["request_policy:all_shards", "response_policy:special", "nondeterministic_output"],
        scope: .everything
    ) { call throws(CommandError) in
        // Partitions are weighted by their number of keys. If all keys of the chosen one have expired, a primary
        // normally removes them during the lookup. The next attempt then does not choose this partition.
        var total = count(call)
        // A replica keeps expired keys until its primary removes them. After 100 attempts that find only expired keys,
        // the replica returns an expired key, as Redis does.
        var attempts = 100
        while total > 0 {
            var rank = call.keyspace.randomNumber(below: total)
            let chosen = call.keyspaces.first { keyspace in
                rank -= keyspace.count(in: call.database)
                return rank < 0
            }
            if let chosen, let entry = chosen.randomKey(in: call.database) {
                attempts -= 1
                if !call.shows(entry) {
                    if attempts == 0 { break }
                } else if attempts == 0 || chosen.hasLivingEntry(call.key(of: entry.key), in: call.database) {
                    return call.reply.bulk(entry.key)
                }
            }
            total = count(call)
        }
        guard call.drafts != nil else { return call.reply.null() }
        // The transaction has removed most of the keys in the tables, and may have created others.
        var (chosen, seenCount) = ([UInt8]?.none, 0)
        forEachShownKey(call) { key in
            seenCount += 1
            if call.keyspace.randomNumber(below: seenCount) == 0 { chosen = key.array }
        }
        if let chosen { chosen.withBytes(call.reply.bulk) } else { call.reply.null() }
    }

    // MARK: Counting keys

    static let dbsize = Command(
        "dbsize",
        "Returns how many keys the database has.",
        arity: .exactly(1),
        flags: [.readonly, .fast],
        routing: .shards(.sum),
        group: .server,
        since: "1.0.0",
        categories: ["keyspace"],
        tips: ["request_policy:all_shards", "response_policy:agg_sum"],
        scope: .everything
    ) { call throws(CommandError) in
        guard call.host.isRouted, call.isClusterEnabled else { return call.reply.integer(count(call)) }
        var count = 0
        forEachShownSlot(call) { count += $0.count(inSlot: $1, of: call.database) }
        call.reply.integer(call.drafts?.keyCount(in: call.database, committed: count) ?? count)
    }

    /// The gateway adds up the shards, so only the slot map decides for it. After a move, the keys of a lost slot are
    /// deleted, and those of a won slot are revealed, a moment later than the map changes.
    private static func forEachShownSlot(_ call: Call, _ body: (Keyspace, _ slot: Int) -> Void) {
        let (host, followsMap) = (call.host, call.host.isRouted && call.isClusterEnabled)
        for keyspace in call.keyspaces {
            keyspace.forEachUsedSlot(in: call.database) { slot in
                if followsMap ? host.presence(ofSlot: slot) != .absent : !keyspace.isHidden(slot) {
                    body(keyspace, slot)
                }
            }
        }
    }

    @inline(__always)
    private static func forEachShownKey(_ call: Call, _ body: (Bytes) -> Void) {
        forEachShownSlot(call) { keyspace, slot in
            keyspace.forEachKey(inSlot: slot, of: call.database) { entry in
                if call.shows(entry) { body(entry.key) }
                return true
            }
        }
        call.drafts?.forEachNewKey(in: call.database, slots: 0..<slotCount) { key, _ in body(key) }
    }

    private static func count(_ call: Call) -> Int {
        call.keyspaces.reduce(0) { $0 + $1.count(in: call.database) }
    }

    // MARK: Whole databases

    static let flushdb = Command(
        "flushdb",
        "Deletes all keys of the current database.",
        arity: .atLeast(1),
        flags: .write,
        traits: .empties,
        routing: .shards(.agreement),
        group: .server,
        since: "1.0.0",
        history: ["4.0.0": "Takes `ASYNC`.", "6.2.0": "Takes `SYNC`."],
        complexity: "O(N) where N is the number of keys in the database",
        categories: ["keyspace", "dangerous"],
        tips: ["request_policy:all_shards", "response_policy:all_succeeded"],
        scope: .allValues,
        syntax: "[flush-type(ASYNC@4.0.0 | SYNC@6.2.0)]"
    ) { call throws(CommandError) in
        let isLazy = try isFlushLazy(call)
        if let drafts = call.drafts { return call.flush(call.database..<call.database + 1, in: drafts) }
        // The change is reported before the keys are removed, because a flush aborts a transaction only if a watched
        // key exists.
        call.didChangeDatabase(call.database, count: count(call))
        for keyspace in call.keyspaces { keyspace.flush(call.database, lazily: isLazy) }
        call.host.didFlush(call.database)
        call.reply.ok()
    }

    static let flushall = Command(
        "flushall",
        "Deletes all keys of all databases.",
        arity: .atLeast(1),
        flags: .write,
        traits: [.usesAllDatabases, .empties],
        routing: .shards(.agreement),
        group: .server,
        since: "1.0.0",
        history: ["4.0.0": "Takes `ASYNC`.", "6.2.0": "Takes `SYNC`."],
        complexity: "O(N) where N is the number of keys in all databases",
        categories: ["keyspace", "dangerous"],
        tips: ["request_policy:all_shards", "response_policy:all_succeeded"],
        scope: .allValues,
        syntax: "[flush-type(ASYNC@4.0.0 | SYNC@6.2.0)]"
    ) { call throws(CommandError) in
        let isLazy = try isFlushLazy(call)
        if let drafts = call.drafts { return call.flush(0..<call.databaseCount, in: drafts) }
        call.host.willFlushAll()
        call.didChangeDatabase(nil, count: call.keyspaces.reduce(0) { $0 + $1.totalCount })
        for keyspace in call.keyspaces { keyspace.flushAll(lazily: isLazy) }
        call.host.didFlush(nil)
        call.reply.ok()
    }

    private static func isFlushLazy(_ call: Call) throws(CommandError) -> Bool {
        switch call.arguments.count {
        case 1: return call.keyspace.lazyFreeing.contains(.flush)
        case 2 where call.arguments[1].isWord("SYNC"): return false
        case 2 where call.arguments[1].isWord("ASYNC"): return true
        default: throw .syntax
        }
    }

    static let swapdb = Command(
        "swapdb",
        "Swaps the contents of two databases.",
        arity: .exactly(3),
        flags: [.write, .fast],
        traits: .namesOnlyDatabases,
        routing: .together,
        group: .server,
        since: "4.0.0",
        complexity: "O(N) where N is the number of watched keys in both databases",
        categories: ["keyspace", "dangerous"],
        scope: .allKeys,
        syntax: "<index1:integer> <index2:integer>"
    ) { call throws(CommandError) in
        guard !call.isClusterEnabled else { throw .text("ERR SWAPDB is not allowed in cluster mode") }
        guard let first = parseInteger(call.arguments[1]), Int32(exactly: first) != nil else {
            throw .text("ERR invalid first DB index")
        }
        guard let second = parseInteger(call.arguments[2]), Int32(exactly: second) != nil else {
            throw .text("ERR invalid second DB index")
        }
        let databases = 0..<Int64(call.databaseCount)
        guard databases.contains(first), databases.contains(second) else { throw .databaseOutOfRange }

        // The change is reported before and after the swap, because a watched key is affected if it exists at either
        // time.
        for database in [Int(first), Int(second)] { call.didChangeDatabase(database, count: 0) }
        for keyspace in call.keyspaces { keyspace.swap(Int(first), Int(second)) }
        // SWAPDB is recorded before the next report, which may find expired keys. Their DELs refer to the swapped
        // databases, so they must follow SWAPDB.
        call.propagate("SWAPDB", first, second)
        for database in [Int(first), Int(second)] { call.didChangeDatabase(database, count: 0) }
        call.noteChange()
        call.reply.ok()
    }
}

/// A pattern for keys. The pattern `*` matches every key without a comparison.
public struct KeyPattern {
    private let pattern: Bytes
    private let fitsAll: Bool
    /// The byte with which each matching key begins, if there is one. It rules out most keys without a call.
    private let firstByte: UInt8?

    public init(_ pattern: Bytes) {
        self.pattern = pattern
        fitsAll = pattern.count == 1 && pattern[0] == UInt8(ascii: "*")
        firstByte = pattern.count == 0 || "*?[\\".utf8.contains(pattern[0]) ? nil : pattern[0]
    }

    @inline(__always)
    public func fits(_ key: Bytes) -> Bool {
        if let firstByte, key.count == 0 || key[0] != firstByte { return false }
        return fitsAll || globMatches(pattern, key)
    }
}

/// The options after the cursor of SCAN, SSCAN, HSCAN and ZSCAN.
struct ScanOptions {
    private static let defaultCount = 10
    private(set) var count = defaultCount
    private var pattern: KeyPattern?
    private var type: Bytes?
    /// Whether HSCAN returns only fields, or ZSCAN only members.
    private(set) var omitsValues = false

    /// The kind of elements that the command scans. Some options are valid only for some of these.
    enum Subject { case keys, elements, fields, members }

    init(_ call: Call, from first: Int, of subject: Subject) throws(CommandError) {
        var index = first
        while index < call.arguments.count {
            if call.arguments[index].isWord("NOVALUES") {
                guard subject == .fields else { throw .text("ERR NOVALUES option can only be used in HSCAN") }
                omitsValues = true
                index += 1
                continue
            }
            if call.arguments[index].isWord("NOSCORES") {
                guard subject == .members else { throw .text("ERR NOSCORES option can only be used in ZSCAN") }
                omitsValues = true
                index += 1
                continue
            }
            guard index + 1 < call.arguments.count else { throw .syntax }
            let (word, value) = (call.arguments[index], call.arguments[index + 1])
            if word.isWord("COUNT") {
                count = Int(try call.integer(index + 1))
                guard count >= 1 else { throw .syntax }
            } else if word.isWord("MATCH") {
                pattern = KeyPattern(value)
            } else if subject == .keys, word.isWord("TYPE") {
                type = value
            } else {
                throw .syntax
            }
            index += 2
        }
    }

    /// Estimates how many keys a call of SCAN will visit: the first integer after a word COUNT, or the default.
    static func count(in arguments: Arguments) -> Int {
        for index in 2..<max(2, arguments.count - 1) where arguments[index].isWord("COUNT") {
            if let count = parseInteger(arguments[index + 1]) { return Int(count) }
        }
        return defaultCount
    }

    func fits(_ key: Bytes, typeName: @autoclosure () -> StaticString?) -> Bool {
        if let type, typeName().map({ type.isWord($0) }) != true { return false }
        return fits(key)
    }

    /// Whether `name`, which is a key, member or field, matches the pattern, if there is one.
    func fits(_ name: Bytes) -> Bool { pattern?.fits(name) ?? true }
}
