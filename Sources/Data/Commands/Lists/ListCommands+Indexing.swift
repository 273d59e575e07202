// List commands that find elements by index or by value.

internal import ApusKeyspace
internal import ApusProtocol

extension ListCommands {
    // MARK: By index

    static let lrange = Command(
        "lrange",
        "Returns the elements in a range of a list.",
        arity: .exactly(4),
        keys: .one(at: 1, [.readOnly, .access]),
        flags: .readonly,
        group: .list,
        since: "1.0.0",
        complexity: "O(S+N) where S is the distance from the range to the nearer end, and N the number of its elements",
        syntax: "<key:key> <start:integer> <stop:integer>"
    ) { call throws(CommandError) in
        let (start, stop) = (try call.integer(2), try call.integer(3))
        guard let list = try call.read(call.key(1), as: ListValue.self) else { return call.reply.array(0) }
        let range = indices(from: start, through: stop, of: list.count)
        try call.prepareToVisit(range.count)
        call.reply.array(range.count)
        list.forEach(in: range) { call.reply.bulk($0) }
    }

    static let ltrim = Command(
        "ltrim",
        "Removes all elements of a list that are outside a range.",
        arity: .exactly(4),
        keys: .one(at: 1, [.readWrite, .delete]),
        flags: .write,
        group: .list,
        since: "1.0.0",
        complexity: "O(N) where N is the number of removed elements",
        syntax: "<key:key> <start:integer> <stop:integer>"
    ) { call throws(CommandError) in
        let (start, stop) = (try call.integer(2), try call.integer(3))
        let key = call.key(1)
        if let list = try call.find(key, as: ListValue.self) {
            let kept = indices(from: start, through: stop, of: list.count)
            list.remove(kept.upperBound..<list.count)
            list.remove(0..<kept.lowerBound)
            call.didChange(key, .list("ltrim"), isGone: call.removeIfEmpty(list, key))
        }
        call.reply.ok()
    }

    /// Returns the existing indices from `start` through `stop` in a list of `count` elements. Negative indices count
    /// from the end.
    private static func indices(from start: Int64, through stop: Int64, of count: Int) -> Range<Int> {
        let count = Int64(count)
        let first = max(0, start < 0 ? start + count : start)
        let end = min(count, (stop < 0 ? stop + count : min(stop, count)) + 1)
        return first < end ? Int(first)..<Int(end) : 0..<0
    }

    static let lindex = Command(
        "lindex",
        "Returns the element at an index of a list.",
        arity: .exactly(3),
        keys: .one(at: 1, [.readOnly, .access]),
        flags: .readonly,
        group: .list,
        since: "1.0.0",
        complexity: "O(N) where N is the distance from the index to the nearer end; O(1) at an end",
        syntax: "<key:key> <index:integer>"
    ) { call throws(CommandError) in
        guard let list = try call.read(call.key(1), as: ListValue.self) else { return call.reply.null() }
        guard let index = index(try call.integer(2), of: list) else { return call.reply.null() }
        list.withElement(at: index) { call.reply.bulk($0) }
    }

    static let lset = Command(
        "lset",
        "Replaces the element at an index of a list.",
        arity: .exactly(4),
        keys: .one(at: 1, [.readWrite, .update]),
        flags: [.write, .denyoom],
        group: .list,
        since: "1.0.0",
        complexity: "O(N) where N is the distance from the index to the nearer end; O(1) at an end",
        syntax: "<key:key> <index:integer> <element>"
    ) { call throws(CommandError) in
        let key = call.key(1)
        guard let list = try call.find(key, as: ListValue.self) else { throw .noSuchKey }
        guard let index = index(try call.integer(2), of: list) else { throw .text("ERR index out of range") }
        list.replace(at: index, with: call.arguments[3])
        call.didChange(key, .list("lset"))
        call.reply.ok()
    }

    /// Returns the index that `number` means; nil if it is out of range. Negative numbers count from the end.
    private static func index(_ number: Int64, of list: ListValue) -> Int? {
        let count = Int64(list.count)
        let index = number < 0 ? number + count : number
        return index >= 0 && index < count ? Int(index) : nil
    }

    // MARK: By value

    static let linsert = Command(
        "linsert",
        "Inserts an element before or after another element of a list.",
        arity: .exactly(5),
        keys: .one(at: 1, [.readWrite, .insert]),
        flags: [.write, .denyoom],
        group: .list,
        since: "2.2.0",
        complexity:
            "O(N) where N is the number of elements before the pivot: O(1) near the head, and O(N) near the tail",
        syntax: "<key:key> where(BEFORE | AFTER) <pivot> <element>"
    ) { call throws(CommandError) in
        let isAfter = call.arguments[2].isWord("AFTER")
        guard isAfter || call.arguments[2].isWord("BEFORE") else { throw .syntax }
        let key = call.key(1)
        guard let list = try call.find(key, as: ListValue.self) else { return call.storeNothing(0) }

        let pivot = SearchText(call.arguments[3])
        try prepareToSearch(call, list, for: pivot, matchCount: 1)
        var (index, isFound) = (0, false)
        list.visit(from: 0) { element in
            isFound = pivot.isEqual(to: element)
            if !isFound { index += 1 }
            return !isFound
        }
        guard isFound else { return call.storeNothing(-1) }
        list.insert(call.arguments[4], at: isAfter ? index + 1 : index)
        call.didChange(key, .list("linsert"))
        call.reply.integer(list.count)
    }

    static let lrem = Command(
        "lrem",
        "Removes the elements of a list that equal a value.",
        arity: .exactly(4),
        keys: .one(at: 1, [.readWrite, .delete]),
        flags: .write,
        group: .list,
        since: "1.0.0",
        complexity: "O(N+M) where N is the length of the list, and M the number of removed elements",
        syntax: "<key:key> <count:integer> <element>"
    ) { call throws(CommandError) in
        let count = try call.signedCount(2)
        let key = call.key(1)
        guard let list = try call.find(key, as: ListValue.self) else { return call.reply.integer(0) }
        let most = count == 0 ? Int.max : Int(count.magnitude)
        let sought = SearchText(call.arguments[3])
        try prepareToSearch(call, list, for: sought, matchCount: most, backwards: count < 0)
        let removed = list.remove(sought, atMost: most, backwards: count < 0)
        if removed > 0 { call.didChange(key, .list("lrem"), isGone: call.removeIfEmpty(list, key)) }
        call.reply.integer(removed)
    }

    static let lpos = Command(
        "lpos",
        "Returns the indices of the list elements that equal a value.",
        arity: .atLeast(3),
        keys: .one(at: 1, [.readOnly, .access]),
        flags: .readonly,
        group: .list,
        since: "6.0.6",
        complexity: "O(N) where N is the number of compared elements: few if the first match is near the start",
        syntax: "<key:key> <element> [RANK <rank:integer>] [COUNT <num-matches:integer>] [MAXLEN <len:integer>]"
    ) { call throws(CommandError) in
        let options = try PositionOptions(call)
        guard let list = try call.read(call.key(1), as: ListValue.self) else {
            if options.count == nil { call.reply.null() } else { call.reply.array(0) }
            return
        }
        let sought = SearchText(call.arguments[2])
        if options.longest > longSearch {
            let matchCount = min(options.most, list.count) + Int(min(options.rank.magnitude, UInt64(list.count))) - 1
            try prepareToSearch(call, list, for: sought, matchCount: matchCount, backwards: options.rank < 0)
        }
        let opening = options.count == nil ? nil : call.reply.openArray()
        let found = replyPositions(call, of: sought, in: list, options)
        if let opening {
            call.reply.closeArray(opening, count: found)
        } else if found == 0 {
            call.reply.null()
        }
    }

    /// The number of elements that can be compared in less than a millisecond.
    private static let longSearch = 2 * Call.longVisit

    /// Announces a search that ends at its `matchCount`-th match. In a long list, it stays on the worker only if these
    /// matches are near its start, as they are in a queue.
    private static func prepareToSearch(
        _ call: Call,
        _ list: ListValue,
        for sought: SearchText,
        matchCount: Int,
        backwards: Bool = false
    ) throws(CommandError) {
        guard list.count > longSearch, call.host.mayLeaveWorker else { return }
        var (missing, left) = (matchCount, longSearch / 8)
        if missing <= left {
            list.visit(from: backwards ? list.count - 1 : 0, backwards: backwards) { element in
                if sought.isEqual(to: element) { missing -= 1 }
                left -= 1
                return missing > 0 && left > 0
            }
        }
        if missing > 0 { try call.prepareToVisit(list.count) }
    }

    /// Replies with the indices that the options ask for, and returns their number.
    private static func replyPositions(
        _ call: Call,
        of sought: SearchText,
        in list: ListValue,
        _ options: PositionOptions
    ) -> Int {
        let backwards = options.rank < 0
        var index = backwards ? list.count - 1 : 0
        var (matches, found, seen) = (0, 0, 0)
        list.visit(from: index, backwards: backwards) { element in
            if sought.isEqual(to: element) {
                matches += 1
                if matches >= options.rank.magnitude {
                    call.reply.integer(index)
                    found += 1
                }
            }
            index += backwards ? -1 : 1
            seen += 1
            return found < options.most && seen < options.longest
        }
        return found
    }
}

/// The options of LPOS.
private struct PositionOptions {
    /// The match to begin with: 1 is the first, −1 the last.
    private(set) var rank: Int64 = 1
    /// The maximum number of matches, 0 for all; nil if the reply is only the first match, not an array.
    private(set) var count: Int?
    /// The maximum number of elements to compare.
    private(set) var longest = Int.max

    var most: Int {
        switch count {
        case nil: 1
        case 0?: .max
        case let count?: count
        }
    }

    init(_ call: Call) throws(CommandError) {
        var index = 3
        while index < call.arguments.count {
            let word = call.arguments[index]
            guard index + 1 < call.arguments.count else { throw .syntax }
            if word.isWord("RANK") {
                rank = try call.signedCount(index + 1)
                guard rank != 0 else { throw .text(Self.rankIsZero) }
            } else if word.isWord("COUNT") {
                count = try Self.notNegative(call, index + 1, .text("ERR COUNT can't be negative"))
            } else if word.isWord("MAXLEN") {
                let limit = try Self.notNegative(call, index + 1, .text("ERR MAXLEN can't be negative"))
                longest = limit == 0 ? .max : limit
            } else {
                throw .syntax
            }
            index += 2
        }
    }

    private static func notNegative(_ call: Call, _ index: Int, _ error: CommandError) throws(CommandError) -> Int {
        try call.integer(index, in: 0...Int64(Int.max), orThrow: error, otherwise: error)
    }

    private static let rankIsZero: StaticString = """
        ERR RANK can't be zero: use 1 to start from the first match, 2 from the second ... or use negative to start from \
        the end of the list
        """
}

extension Call {
    /// Returns the argument at `index` as a count whose sign is a direction.
    fileprivate func signedCount(_ index: Int) throws(CommandError) -> Int64 {
        let count = try integer(index)
        // `Int64.min` is rejected because it cannot be negated.
        guard count != .min else {
            throw .text("ERR value is out of range, value must between -9223372036854775807 and 9223372036854775807")
        }
        return count
    }
}
