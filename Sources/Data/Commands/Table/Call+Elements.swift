// Shared code for commands about elements: counts, random elements and scans.

internal import ApusKeyspace
internal import ApusProtocol

extension Call {
    /// Returns the argument at `index` as a count of elements.
    func count(_ index: Int) throws(CommandError) -> Int {
        guard let value = parseInteger(arguments[index]), value >= 0 else { throw .valueMustBePositive }
        return Int(value)
    }

    /// Replies with one step of SSCAN, HSCAN or ZSCAN. The key is argument 1, the cursor argument 2.
    ///
    /// - Parameter body: scans the value from the cursor on and writes elements to the reply. It returns the next
    ///   cursor and the number of elements written.
    func scanElements<Value: AggregateValue>(
        of type: Value.Type,
        _ subject: ScanOptions.Subject = .elements,
        _ body: (Value, UInt64, ScanOptions) -> (next: UInt64, count: Int)
    ) throws(CommandError) {
        let cursor = try scanCursor(2)
        guard let value = try read(key(1), as: type) else {
            reply.array(2)
            reply.bulk("0")
            return reply.array(0)
        }
        let options = try ScanOptions(self, from: 3, of: subject)
        let opening = reply.openArray()
        var count = 0
        let next = scanPortably(from: cursor.number) { position in
            let step = body(value, position, options)
            count = step.count
            return step.next
        }
        reply.closeArray(opening, count: count)

        // In the reply, the cursor comes before the elements, but it is only known after the scan.
        let mark = reply.mark
        reply.array(2)
        withUnsignedText(next) { reply.bulk($0) }
        reply.moveForward(since: mark, to: opening)
    }
}

/// The count argument of SRANDMEMBER, HRANDFIELD and ZRANDMEMBER.
public struct RandomDraw {
    /// The number of elements to return.
    public let count: Int
    /// Whether an element may be returned several times. A negative count allows it.
    public let mayRepeat: Bool

    /// The largest count if elements may repeat. The size of the collection does not limit such a reply, so a larger
    /// count could exhaust the server's memory.
    private static let mostRepeated = 1 << 26
    /// The limit for the bytes of such a reply, because the elements may be large.
    private static let largestReply = 1 << 30
    private static let portion = 4096
    /// From this size on, the size of the whole reply is estimated.
    private static let sampleByteCount = 8 << 20
    /// The most that the protocol adds to an element and its value or score.
    private static let framingByteCount = 64

    public init(_ call: Call, at index: Int) throws(CommandError) {
        let number = try call.integer(index)
        guard number != .min else {
            throw .text("ERR value is out of range, value must between -9223372036854775807 and 9223372036854775807")
        }
        mayRepeat = number < 0
        guard !mayRepeat || number >= -Int64(Self.mostRepeated) else { throw .valueOutOfRange }
        count = Int(number.magnitude)
    }

    /// Calls `write` with the sizes of small portions that add up to `count`. Stops if the reply exceeds the client's
    /// output limit or `largestReply`, or is about to. The client is disconnected then.
    ///
    /// - Parameter elementCount: the number of elements of the call's key.
    public func inPortions(of elementCount: Int, _ call: Call, _ write: (_ count: Int) -> Void) {
        let (reply, key) = (call.reply, call.key(1))
        let (limit, start) = (reply.limit, reply.count)
        reply.limit = min(limit, Self.largestReply)
        defer { reply.limit = limit }
        // A few large elements can mislead the sample, and values that are not returned can mislead the memory.
        func isHopeless(after done: Int) -> Bool {
            let (written, keyspace) = (reply.count - start, call.keyspace(of: key))
            guard written > Self.sampleByteCount, let entry = keyspace.lookUp(key, in: call.database, touching: false)
            else { return false }
            let byMemory = keyspace.memoryUsage(of: entry) / elementCount + Self.framingByteCount
            return min(written / done, byMemory) * count > reply.limit + reply.limit / 50
        }
        var done = 0
        while done < count, !reply.hasOverflowed {
            guard !isHopeless(after: done) else { return reply.overflow() }
            let portion = min(max(1, done), Self.portion, count - done)
            write(portion)
            done += portion
        }
    }
}
