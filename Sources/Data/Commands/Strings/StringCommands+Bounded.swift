// INCREX, which adds to a number within bounds, and sets its expiry in the same step.

internal import ApusKeyspace
internal import ApusProtocol

extension StringCommands {
    static let increx = Command(
        "increx",
        "Adds to the number at a key within bounds, and sets its expiry. Returns the number and the applied increment.",
        arity: .atLeast(2),
        keys: .one(at: 1, [.readWrite, .access, .update]),
        flags: [.write, .denyoom, .fast],
        traits: .usesClock,
        group: .string,
        since: "8.8.0",
        syntax: """
            <key:key> [increment(BYFLOAT <float:double> | BYINT <integer:integer>)] [LBOUND <lowerbound:integer>]
            [UBOUND <upperbound:integer>] [SATURATE] [expiration(EX <seconds:integer> | PX <milliseconds:integer> |
            EXAT <unix-time-seconds:unix-time> | PXAT <unix-time-milliseconds:unix-time> | PERSIST)] [ENX]
            """
    ) { call throws(CommandError) in
        let options = try IncrementOptions(call)
        switch options.increment ?? .integer(1) {
        case .integer(let increment):
            let lower = try options.lowerBound(parseInteger, "ERR LBOUND is not an integer or out of range", call)
            let upper = try options.upperBound(parseInteger, "ERR UBOUND is not an integer or out of range", call)
            try add(increment, from: lower, to: upper, options, call)
        case .float(let increment):
            let lower = try options.lowerBound(parseLongDouble, "ERR LBOUND is not a valid float", call)
            let upper = try options.upperBound(parseLongDouble, "ERR UBOUND is not a valid float", call)
            try add(increment, from: lower, to: upper, options, call)
        }
    }

    private static func add<Number: BoundedNumber>(
        _ increment: Number,
        from lower: Number,
        to upper: Number,
        _ options: IncrementOptions,
        _ call: Call
    ) throws(CommandError) {
        if upper < lower { throw .text("ERR LBOUND can't be greater than UBOUND") }
        var expiry = try options.expiryRule(call)
        let key = call.key(1)
        let entry = call.lookUp(key)
        var present: Number = 0
        if let entry {
            guard entry.isString else { throw .wrongType }
            present = try Number(stored: entry.string)
            if options.keepsPresentExpiry, entry.hasExpiry { expiry = .keep }
        }

        let sum = present.checkedSum(with: increment)
        var result = sum ?? (increment < 0 ? lower : upper)
        if sum == nil || result < lower || upper < result {
            guard options.saturates else { return reply(present, applied: 0, call) }
            result = result < lower ? lower : upper < result ? upper : result
        }
        let applied = try result.increment(from: present)
        store(result, under: key, replacing: entry, expiry, call)
        reply(result, applied: applied, call)
    }

    private static func store<Number: BoundedNumber>(
        _ number: Number,
        under key: Key,
        replacing entry: Entry?,
        _ expiry: ExpiryRule,
        _ call: Call
    ) {
        let keyspace = call.keyspace(of: key)
        if case .at(let time) = expiry, time <= keyspace.now, keyspace.lazyExpiry == .remove {
            if entry != nil { call.expire(key, at: time) }
            return
        }
        let hadExpiry = entry?.hasExpiry ?? false
        call.didChange(key, Number.event, isNew: number.store(under: key, expiry: expiry, call))
        switch expiry {
        case .at: call.notify(.expirySet, key)
        case .discard: if hadExpiry { call.notify(.generic("persist"), key) }
        case .keep: break
        }
    }

    private static func reply<Number: BoundedNumber>(_ number: Number, applied: Number, _ call: Call) {
        call.reply.array(2)
        number.reply(to: call.reply)
        applied.reply(to: call.reply)
    }
}

/// The options of INCREX. They may come in any order, but each only once.
private struct IncrementOptions {
    enum Increment {
        case integer(Int64)
        case float(LongDouble)
    }

    private(set) var increment: Increment?
    private(set) var saturates = false
    /// Whether the new expiry applies only to a key without one (ENX).
    private(set) var keepsPresentExpiry = false
    /// The positions of the bounds. Their type is known only after the last option.
    private var lowerIndex: Int?
    private var upperIndex: Int?
    private var clause: ExpiryClause?
    private var persists = false

    init(_ call: Call) throws(CommandError) {
        var index = 2
        while index < call.arguments.count {
            let word = call.arguments[index]
            if word.isWord("SATURATE"), !saturates {
                saturates = true
            } else if word.isWord("ENX"), !keepsPresentExpiry, !persists {
                keepsPresentExpiry = true
            } else if word.isWord("PERSIST"), !keepsPresentExpiry, !persists, clause == nil {
                persists = true
            } else {
                guard index + 1 < call.arguments.count else { throw .syntax }
                try readOptionWithValue(at: index, call)
                index += 1
            }
            index += 1
        }
    }

    private mutating func readOptionWithValue(at index: Int, _ call: Call) throws(CommandError) {
        let word = call.arguments[index]
        if word.isWord("BYINT"), increment == nil {
            let invalid = CommandError.text("ERR Increment is not an integer or out of range")
            increment = .integer(try call.integer(index + 1, orThrow: invalid))
        } else if word.isWord("BYFLOAT"), increment == nil {
            guard let number = parseLongDouble(call.arguments[index + 1]) else {
                throw .text("ERR Increment is not a valid float")
            }
            guard number.isFinite else { throw .text("ERR BYFLOAT increment cannot be Infinity") }
            increment = .float(number)
        } else if word.isWord("LBOUND"), lowerIndex == nil {
            lowerIndex = index + 1
        } else if word.isWord("UBOUND"), upperIndex == nil {
            upperIndex = index + 1
        } else if clause == nil, !persists, let found = ExpiryClause(call.arguments, wordAt: index) {
            clause = found
        } else {
            throw .syntax
        }
    }

    func lowerBound<Number: BoundedNumber>(
        _ parse: (Bytes) -> Number?,
        _ invalid: StaticString,
        _ call: Call
    ) throws(CommandError) -> Number {
        guard let lowerIndex else { return Number.limits.lower }
        guard let bound = parse(call.arguments[lowerIndex]) else { throw .text(invalid) }
        return bound
    }

    func upperBound<Number: BoundedNumber>(
        _ parse: (Bytes) -> Number?,
        _ invalid: StaticString,
        _ call: Call
    ) throws(CommandError) -> Number {
        guard let upperIndex else { return Number.limits.upper }
        guard let bound = parse(call.arguments[upperIndex]) else { throw .text(invalid) }
        return bound
    }

    func expiryRule(_ call: Call) throws(CommandError) -> ExpiryRule {
        if let clause { return .at(try clause.time(call)) }
        guard !keepsPresentExpiry else { throw .text("ERR ENX flag requires an expiration") }
        return persists ? .discard : .keep
    }
}
