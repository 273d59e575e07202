// Commands that add to numbers: INCR, DECR, INCRBY, DECRBY and INCRBYFLOAT.

internal import ApusKeyspace
internal import ApusProtocol

extension StringCommands {
    static let incr = Command(
        "incr",
        "Adds one to the integer at a key.",
        arity: .exactly(2),
        keys: .one(at: 1, [.readWrite, .access, .update]),
        flags: [.write, .denyoom, .fast],
        group: .string,
        since: "1.0.0",
        syntax: "<key:key>"
    ) { call throws(CommandError) in
        try add(1, call)
    }

    static let decr = Command(
        "decr",
        "Subtracts one from the integer at a key.",
        arity: .exactly(2),
        keys: .one(at: 1, [.readWrite, .access, .update]),
        flags: [.write, .denyoom, .fast],
        group: .string,
        since: "1.0.0",
        syntax: "<key:key>"
    ) { call throws(CommandError) in
        try add(-1, call)
    }

    static let incrby = Command(
        "incrby",
        "Adds a number to the integer at a key.",
        arity: .exactly(3),
        keys: .one(at: 1, [.readWrite, .access, .update]),
        flags: [.write, .denyoom, .fast],
        group: .string,
        since: "1.0.0",
        syntax: "<key:key> <increment:integer>"
    ) { call throws(CommandError) in
        try add(try call.integer(2), call)
    }

    static let decrby = Command(
        "decrby",
        "Subtracts a number from the integer at a key.",
        arity: .exactly(3),
        keys: .one(at: 1, [.readWrite, .access, .update]),
        flags: [.write, .denyoom, .fast],
        group: .string,
        since: "1.0.0",
        syntax: "<key:key> <decrement:integer>"
    ) { call throws(CommandError) in
        let decrement = try call.integer(2)
        guard decrement != .min else { throw .decrementOverflows }  // its negation overflows
        try add(-decrement, call)
    }

    @inline(__always)
    private static func add(_ increment: Int64, _ call: Call) throws(CommandError) {
        let key = call.key(1)
        guard let entry = call.lookUp(key) else {
            call.set(key, to: increment, .string("incrby"))
            return call.reply.integer(increment)
        }
        guard entry.isString else { throw .wrongType }
        let (sum, overflows) = try entry.string.asInteger().addingReportingOverflow(increment)
        guard !overflows else { throw .incrementOverflows }
        if entry.isInteger {
            call.withKeyspace(of: key) { $0.store(sum, in: entry) }
            call.didChange(key, .string("incrby"))
        } else {
            call.set(key, to: sum, expiry: .keep, .string("incrby"))
        }
        call.reply.integer(sum)
    }

    static let incrbyfloat = Command(
        "incrbyfloat",
        "Adds a number to the floating-point number at a key.",
        arity: .exactly(3),
        keys: .one(at: 1, [.readWrite, .access, .update]),
        flags: [.write, .denyoom, .fast],
        group: .string,
        since: "2.6.0",
        syntax: "<key:key> <increment:double>"
    ) { call throws(CommandError) in
        let key = call.key(1)
        let keyspace = call.keyspace(of: key)
        var number: LongDouble = 0
        if let entry = call.lookUp(key) {
            guard entry.isString else { throw .wrongType }
            guard let present = entry.string.withBytes({ parseLongDouble($0) }) else { throw .notAFloat }
            number = present
        }
        guard let increment = parseLongDouble(call.arguments[2]) else { throw .notAFloat }
        number += increment
        guard number.isFinite else { throw .incrementIsNotFinite }

        let isNew = withLongDoubleText(number) { text in
            call.reply.bulk(text)
            call.propagate("SET", key, text, "KEEPTTL")
            return keyspace.setText(key, in: call.database, to: text, expiry: .keep)
        }
        call.didChange(key, .string("incrbyfloat"), isNew: isNew)
    }
}

extension StringValue {
    /// Returns the value as an integer. Throws an error if it is not one.
    @inline(__always)
    func asInteger() throws(CommandError) -> Int64 {
        guard let integer else { throw .notAnInteger }
        return integer
    }

    /// The value as an integer; nil if it is not one.
    @inline(__always)
    var integer: Int64? {
        switch self {
        case .integer(let number): number
        case .bytes(let text): parseInteger(text)
        }
    }
}
