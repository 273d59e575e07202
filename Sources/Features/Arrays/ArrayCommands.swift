// The feature of arrays, and the commands that change an array.

public import ApusCommands
internal import ApusKeyspace
internal import ApusProtocol

extension Feature {
    public static let arrays = Feature(commands: ArrayCommands.all, valueTypes: [SparseArray.self])
}

extension Command.Group {
    static let array = Self("array")
}

enum ArrayCommands {
    static let all = [
        set, setSeveral, insert, ring, seek, delete, deleteRange,
        get, getSeveral, getRange, scan, lastItems, length, count, next, info, aggregate, grep,
    ]

    static let set = Command(
        "arset",
        "Stores values at consecutive indexes of an array.",
        arity: .atLeast(4),
        keys: .one(at: 1, [.readWrite, .update]),
        flags: [.write, .denyoom, .fast],
        group: .array,
        since: "8.8.0",
        complexity: "O(N) where N is the number of values",
        syntax: "<key:key> <index:integer> <value>..."
    ) { call throws(CommandError) in
        let (first, valueCount) = (try call.index(2), call.arguments.count - 3)
        guard first <= UInt64.max - UInt64(valueCount) else { throw .text("ERR array index overflow") }
        let added = try write(call, "arset") { array in
            for offset in 0..<valueCount { array.set(first + UInt64(offset), to: call.arguments[3 + offset]) }
        }
        call.reply.integer(added)
    }

    static let setSeveral = Command(
        "armset",
        "Stores values at any indexes of an array.",
        arity: .atLeast(4),
        keys: .one(at: 1, [.readWrite, .update]),
        flags: [.write, .denyoom, .fast],
        group: .array,
        since: "8.8.0",
        complexity: "O(N) where N is the number of values",
        syntax: "<key:key> data{<index:integer> <value>}..."
    ) { call throws(CommandError) in
        guard call.arguments.count.isMultiple(of: 2) else { throw .wrongArity }
        let indexes = try (1..<call.arguments.count / 2).map { (pair) throws(CommandError) in try call.index(2 * pair) }
        let added = try write(call, "armset") { array in
            for (pair, index) in indexes.enumerated() { array.set(index, to: call.arguments[3 + 2 * pair]) }
        }
        call.reply.integer(added)
    }

    static let insert = Command(
        "arinsert",
        "Stores values at the cursor of an array, and moves the cursor.",
        arity: .atLeast(3),
        keys: .one(at: 1, [.readWrite, .update]),
        flags: [.write, .denyoom, .fast],
        group: .array,
        since: "8.8.0",
        complexity: "O(N) where N is the number of values",
        syntax: "<key:key> <value>..."
    ) { call throws(CommandError) in
        let (key, valueCount) = (call.key(1), UInt64(call.arguments.count - 2))
        let box = try call.findBox(key, of: SparseArray.self) ?? call.makeBox(key, SparseArray())
        guard box.value.cursor <= UInt64.max - valueCount else { throw .text("ERR insert index overflow") }
        call.change(box, of: key, event("arinsert")) { array in
            for argument in 2..<call.arguments.count {
                array.set(array.cursor, to: call.arguments[argument])
                array.cursor += 1
            }
        }
        call.reply.unsigned(box.value.cursor - 1)
    }

    static let ring = Command(
        "arring",
        "Appends values to an array that is a ring of a given size, and overwrites the oldest.",
        arity: .atLeast(4),
        keys: .one(at: 1, [.readWrite, .update]),
        flags: [.write, .denyoom],
        traits: .takesSize,
        group: .array,
        since: "8.8.0",
        complexity: "O(M) for M values, and O(N) more if a ring of N values changes its size",
        syntax: "<key:key> <size:integer> <value>..."
    ) { call throws(CommandError) in
        let size = UInt64(clamping: try call.integer(2, orThrow: .text("ERR invalid size")))
        guard size > 0 else { throw .text("ERR size must be positive") }
        let key = call.key(1)
        let box = try call.findBox(key, of: SparseArray.self) ?? call.makeBox(key, SparseArray())
        let needsResizing = box.value.needsResizing(to: size)
        if needsResizing { try call.prepareToVisit(box.value.count * 2) }
        call.change(box, of: key, event("arring")) { array in
            if needsResizing { array = array.resized(to: size) }
            for argument in 3..<call.arguments.count {
                array.set(array.cursor % size, to: call.arguments[argument])
                array.cursor = array.cursor % size + 1
            }
        }
        call.reply.unsigned(box.value.cursor - 1)
    }

    static let seek = Command(
        "arseek",
        "Moves the cursor of an array.",
        arity: .exactly(3),
        keys: .one(at: 1, [.readWrite, .update]),
        flags: [.write, .fast],
        group: .array,
        since: "8.8.0",
        syntax: "<key:key> <index:integer>"
    ) { call throws(CommandError) in
        let (key, cursor) = (call.key(1), try call.index(2, atMost: .max))
        guard let box = try call.findBox(key, of: SparseArray.self) else { return call.reply.integer(0) }
        call.change(box, of: key, event("arseek")) { $0.cursor = cursor }
        call.reply.integer(1)
    }

    static let delete = Command(
        "ardel",
        "Removes the values at some indexes of an array.",
        arity: .atLeast(3),
        keys: .one(at: 1, [.readWrite, .delete]),
        flags: [.write, .fast],
        group: .array,
        since: "8.8.0",
        complexity: "O(N) where N is the number of indexes",
        syntax: "<key:key> <index:integer>..."
    ) { call throws(CommandError) in
        let indexes = try (2..<call.arguments.count).map { (argument) throws(CommandError) in try call.index(argument) }
        try remove(indexes.map { IndexRange($0, $0) }, call, "ardel")
    }

    static let deleteRange = Command(
        "ardelrange",
        "Removes the values in ranges of an array.",
        arity: .atLeast(4),
        keys: .one(at: 1, [.readWrite, .delete]),
        flags: .write,
        group: .array,
        since: "8.8.0",
        complexity: "O(N) where N is the number of removed values",
        syntax: "<key:key> range{<start:integer> <end:integer>}..."
    ) { call throws(CommandError) in
        guard call.arguments.count.isMultiple(of: 2) else { throw .wrongArity }
        let ranges = try (1..<call.arguments.count / 2).map { (pair) throws(CommandError) in try call.range(2 * pair) }
        try remove(ranges, call, "ardelrange")
    }

    @inline(__always)
    private static func event(_ name: StaticString) -> KeyEvent { KeyEvent(name, letter: UInt8(ascii: "a")) }

    /// Lets `body` store values in the array of the call, which is created if necessary. Returns the number of places
    /// that were empty.
    @inline(__always)
    private static func write(
        _ call: Call,
        _ name: StaticString,
        _ body: (inout SparseArray) -> Void
    ) throws(CommandError) -> Int {
        let key = call.key(1)
        let box = try call.findBox(key, of: SparseArray.self) ?? call.makeBox(key, SparseArray())
        let formerCount = box.value.count
        call.change(box, of: key, event(name), body)
        return box.value.count - formerCount
    }

    private static func remove(_ ranges: [IndexRange], _ call: Call, _ name: StaticString) throws(CommandError) {
        let key = call.key(1)
        guard let box = try call.findBox(key, of: SparseArray.self), ranges.contains(where: box.value.hasValue) else {
            return call.reply.integer(0)
        }
        let formerCount = box.value.count
        // Whole leaves are freed at once.
        try call.prepareToVisit(min(formerCount, ranges.reduce(0) { $0 + min($1.count, formerCount) }) / 32)
        call.change(box, of: key, event(name)) { array in
            for range in ranges { array.remove(range) }
        }
        call.reply.integer(formerCount - box.value.count)
    }
}

extension SparseArray {
    fileprivate func hasValue(in range: IndexRange) -> Bool {
        var isFound = false
        visit(range) { _, _ in
            isFound = true
            return false
        }
        return isFound
    }
}
