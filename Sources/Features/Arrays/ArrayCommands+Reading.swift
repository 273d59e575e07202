// The commands that read the values and the sizes of an array.

internal import ApusCommands
internal import ApusKeyspace
internal import ApusProtocol

extension ArrayCommands {
    static let get = Command(
        "arget",
        "Returns the value at an index of an array.",
        arity: .exactly(3),
        keys: .one(at: 1, [.readOnly, .access]),
        flags: [.readonly, .fast],
        group: .array,
        since: "8.8.0",
        syntax: "<key:key> <index:integer>"
    ) { call throws(CommandError) in
        let box = try call.readBox(call.key(1), of: SparseArray.self)
        let index = try call.index(2)
        box?.value.withValue(at: index) { call.reply.bulk($0) } ?? call.reply.null()
    }

    static let getSeveral = Command(
        "armget",
        "Returns the values at some indexes of an array.",
        arity: .atLeast(3),
        keys: .one(at: 1, [.readOnly, .access]),
        flags: [.readonly, .fast],
        group: .array,
        since: "8.8.0",
        complexity: "O(N) where N is the number of indexes",
        syntax: "<key:key> <index:integer>..."
    ) { call throws(CommandError) in
        let array = try call.array() ?? SparseArray()
        let indexes = try (2..<call.arguments.count).map { (argument) throws(CommandError) in try call.index(argument) }
        call.reply.array(indexes.count)
        for index in indexes { array.withValue(at: index) { call.reply.bulk($0) } ?? call.reply.null() }
    }

    static let getRange = Command(
        "argetrange",
        "Returns all places in a range of an array, with null for the empty ones.",
        arity: .exactly(4),
        keys: .one(at: 1, [.readOnly, .access]),
        flags: .readonly,
        traits: .takesSize,
        group: .array,
        since: "8.8.0",
        complexity: "O(N) where N is the length of the range",
        syntax: "<key:key> <start:integer> <end:integer>"
    ) { call throws(CommandError) in
        let (range, array) = (try call.range(2), try call.array())
        guard range.count <= 1_000_000 else { throw .text("ERR range exceeds maximum of 1000000 items") }
        try call.prepareToVisit(range.count / 4)
        call.reply.array(range.count)
        writePlaces(range, of: array ?? SparseArray(), to: call.reply)
    }

    static let scan = Command(
        "arscan",
        "Returns the values in a range of an array, with their indexes.",
        arity: .atLeast(4),
        keys: .one(at: 1, [.readOnly, .access]),
        flags: .readonly,
        group: .array,
        since: "8.8.0",
        complexity: "O(N) where N is the number of returned values",
        syntax: "<key:key> <start:integer> <end:integer> [LIMIT <limit:integer>]"
    ) { call throws(CommandError) in
        let range = try call.range(2)
        guard call.arguments.count == 4 || call.arguments.count == 6 else { throw .wrongArity }
        guard call.arguments.count == 4 || call.arguments[4].isWord("LIMIT") else { throw .syntax }
        let limit = call.arguments.count == 6 ? try call.limit(5) : .max
        let array = try call.array() ?? SparseArray()
        try call.prepareToVisit(min(limit, range.count, array.count) / 2)
        let opening = call.reply.openArray()
        var count = 0
        array.visit(range) { index, value in
            call.reply.pair(index, value)
            count += 1
            return count < limit
        }
        call.reply.closeArray(opening, count: count)
    }

    static let lastItems = Command(
        "arlastitems",
        "Returns the last values before the cursor of an array.",
        arity: .atLeast(3),
        keys: .one(at: 1, [.readOnly, .access]),
        flags: .readonly,
        group: .array,
        since: "8.8.0",
        complexity: "O(N) where N is the count",
        syntax: "<key:key> <count:integer> [REV]"
    ) { call throws(CommandError) in
        let wanted = try call.integer(2, orThrow: .text("ERR invalid COUNT"))
        guard wanted > 0 else { return call.reply.array(0) }
        guard call.arguments.count <= 4 else { throw .wrongArity }
        let isNewestFirst = call.arguments.count == 4
        guard !isNewestFirst || call.arguments[3].isWord("REV") else { throw .syntax }
        guard let array = try call.array(), array.count > 0 else { return call.reply.array(0) }
        let count = min(Int(wanted), array.count)
        try call.prepareToVisit(count / 4)
        // The newest value is the last one before the cursor. Before the index 0, the values continue at the end.
        let (length, end) = (array.length, array.cursor == 0 ? array.length : min(array.cursor, array.length))
        var parts = [IndexRange(end - 1, 0)]
        if end < length { parts.append(IndexRange(length - 1, end)) }
        call.reply.array(count)
        var (left, visited) = (count, [IndexRange]())
        for part in parts where left > 0 {
            var oldest = part.first
            array.visit(part) { index, value in
                if isNewestFirst { call.reply.bulk(value) }
                (oldest, left) = (index, left - 1)
                return left > 0
            }
            visited.insert(IndexRange(oldest, part.first), at: 0)
        }
        guard !isNewestFirst else { return }
        for part in visited {
            array.visit(part) { _, value in
                call.reply.bulk(value)
                return true
            }
        }
    }

    static let length = Command(
        "arlen",
        "Returns the highest index of an array that has a value, plus one.",
        arity: .exactly(2),
        keys: .one(at: 1, [.readOnly, .access]),
        flags: [.readonly, .fast],
        group: .array,
        since: "8.8.0",
        syntax: "<key:key>"
    ) { call throws(CommandError) in
        call.reply.unsigned(try call.array()?.length ?? 0)
    }

    static let count = Command(
        "arcount",
        "Returns the number of values in an array.",
        arity: .exactly(2),
        keys: .one(at: 1, [.readOnly, .access]),
        flags: [.readonly, .fast],
        group: .array,
        since: "8.8.0",
        syntax: "<key:key>"
    ) { call throws(CommandError) in
        call.reply.integer(try call.array()?.count ?? 0)
    }

    static let next = Command(
        "arnext",
        "Returns the cursor of an array: the index at which ARINSERT writes.",
        arity: .exactly(2),
        keys: .one(at: 1, [.readOnly, .access]),
        flags: [.readonly, .fast],
        group: .array,
        since: "8.8.0",
        syntax: "<key:key>"
    ) { call throws(CommandError) in
        let cursor = try call.array()?.cursor ?? 0
        if cursor == .max { call.reply.null() } else { call.reply.unsigned(cursor) }
    }

    static let info = Command(
        "arinfo",
        "Returns the sizes of an array, and how full its slices are.",
        arity: .atLeast(2),
        keys: .one(at: 1, [.readOnly, .access]),
        flags: .readonly,
        group: .array,
        since: "8.8.0",
        complexity: "O(N) where N is the number of slices",
        syntax: "<key:key> [FULL]"
    ) { call throws(CommandError) in
        let isFull = call.arguments.count == 3 && call.arguments[2].isWord("FULL")
        guard isFull || call.arguments.count == 2 else { throw .syntax }
        guard let array = try call.array() else { throw .noSuchKey }
        try call.prepareToVisit(array.usedBytes / 4096)
        writeInfo(of: array, isFull: isFull, to: call.reply)
    }

    private static func writePlaces(_ range: IndexRange, of array: SparseArray, to reply: ReplyBuffer) {
        var written = 0
        array.visit(range) { index, value in
            let position = Int(range.isDescending ? range.first - index : index - range.first)
            for _ in written..<position { reply.null() }
            reply.bulk(value)
            written = position + 1
            return true
        }
        for _ in written..<range.count { reply.null() }
    }

    /// Redis has two encodings of slices, and calls one with more than ten values dense. Here they differ only in name.
    private static func writeInfo(of array: SparseArray, isFull: Bool, to reply: ReplyBuffer) {
        var (dense, sparse) = ((slices: 0, values: 0), (slices: 0, values: 0))
        array.forEachSlice { count in
            if count > 10 {
                dense = (dense.slices + 1, dense.values + count)
            } else {
                sparse = (sparse.slices + 1, sparse.values + count)
            }
        }
        let sliceCount = UInt64(dense.slices + sparse.slices)
        let numbers: [(StaticString, UInt64)] = [
            ("count", UInt64(array.count)), ("len", array.length),
            ("next-insert-index", array.cursor == .max ? 0 : array.cursor), ("slices", sliceCount),
            ("directory-size", sliceCount), ("super-dir-entries", 0), ("slice-size", UInt64(SparseArray.sliceSize)),
            ("dense-slices", UInt64(dense.slices)), ("sparse-slices", UInt64(sparse.slices)),
        ]
        let denseSize = Double(dense.values) / Double(max(1, dense.slices))
        let means: [(StaticString, Double)] = [
            ("avg-dense-size", denseSize), ("avg-dense-fill", denseSize / Double(SparseArray.sliceSize)),
            ("avg-sparse-size", Double(sparse.values) / Double(max(1, sparse.slices))),
        ]
        reply.map(isFull ? numbers.count + means.count : numbers.count - 2)
        for (name, number) in numbers.dropLast(isFull ? 0 : 2) {
            reply.bulk(name)
            reply.unsigned(number)
        }
        for (name, mean) in means where isFull {
            reply.bulk(name)
            reply.double(mean)
        }
    }
}

extension Call {
    /// Returns the array of the first key, for a command that reads.
    func array() throws(CommandError) -> SparseArray? { try readBox(key(1), of: SparseArray.self)?.value }

    /// Returns an argument as the number after LIMIT.
    func limit(_ argument: Int) throws(CommandError) -> Int {
        try integer(argument, in: 1...Int64.max, orThrow: .text("ERR LIMIT must be positive"))
    }
}

extension ReplyBuffer {
    func pair(_ index: UInt64, _ value: Bytes) {
        array(2)
        unsigned(index)
        bulk(value)
    }
}
