// The arithmetic of INCREX, for integers and for the numbers of INCRBYFLOAT.

internal import ApusKeyspace
internal import ApusProtocol

/// A type of number with which INCREX calculates.
protocol BoundedNumber: ExpressibleByIntegerLiteral {
    /// The bounds that apply without LBOUND and UBOUND.
    static var limits: (lower: Self, upper: Self) { get }
    /// The event of a changed key.
    static var event: KeyEvent { get }

    static func < (left: Self, right: Self) -> Bool
    /// Reads the value of a key.
    init(stored: StringValue) throws(CommandError)
    /// Returns nil if the sum is outside the range of the type.
    func checkedSum(with other: Self) -> Self?
    /// Returns the increment that leads from `start` to this number.
    func increment(from start: Self) throws(CommandError) -> Self
    /// Sets `key` to this number, and records the change. Returns whether the key is new.
    func store(under key: Key, expiry: ExpiryRule, _ call: Call) -> Bool
    func reply(to reply: ReplyBuffer)
}

extension Int64: BoundedNumber {
    static var limits: (lower: Int64, upper: Int64) { (.min, .max) }
    static var event: KeyEvent { .string("incrby") }

    init(stored: StringValue) throws(CommandError) { self = try stored.asInteger() }

    func checkedSum(with other: Int64) -> Int64? {
        let (sum, overflows) = addingReportingOverflow(other)
        return overflows ? nil : sum
    }

    func increment(from start: Int64) throws(CommandError) -> Int64 {
        let (difference, overflows) = subtractingReportingOverflow(start)
        guard !overflows else { throw .text("ERR applied increment would overflow") }
        return difference
    }

    func store(under key: Key, expiry: ExpiryRule, _ call: Call) -> Bool {
        if call.isRecorded { withIntegerText(self) { call.propagateString(key, $0, expiry) } }
        return call.withKeyspace(of: key) { $0.set(key, in: call.database, to: self, expiry: expiry) }
    }

    func reply(to reply: ReplyBuffer) { reply.integer(self) }
}

extension LongDouble: BoundedNumber {
    static var limits: (lower: LongDouble, upper: LongDouble) { (greatest.negated, greatest) }
    static var event: KeyEvent { .string("incrbyfloat") }

    init(stored: StringValue) throws(CommandError) {
        guard let number = stored.withBytes({ parseLongDouble($0) }) else { throw .notAFloat }
        guard number.isFinite else { throw .text("ERR value cannot be Infinity") }
        self = number
    }

    func checkedSum(with other: LongDouble) -> LongDouble? {
        let sum = self + other
        return sum.isFinite ? sum : nil
    }

    func increment(from start: LongDouble) throws(CommandError) -> LongDouble {
        guard let difference = checkedSum(with: start.negated) else {
            throw .text("ERR applied increment would be Infinity")
        }
        return difference
    }

    func store(under key: Key, expiry: ExpiryRule, _ call: Call) -> Bool {
        withLongDoubleText(self) { text in
            call.propagateString(key, text, expiry)
            return call.keyspace(of: key).setText(key, in: call.database, to: text, expiry: expiry)
        }
    }

    func reply(to reply: ReplyBuffer) {
        withLongDoubleText(self) { text in
            guard reply.version == 3 else { return reply.bulk(text) }
            reply.append(byte: UInt8(ascii: ","))
            reply.append(text)
            reply.append("\r\n" as StaticString)
        }
    }
}
