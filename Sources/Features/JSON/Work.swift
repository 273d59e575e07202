// Counts what a command does with a document, so that no path runs without end or delays other clients.

internal import ApusCommands

/// A step is about the cost of visiting one value.
struct Work {
    private(set) var stepCount = 0
    private var writtenByteCount = 0
    /// Above this, the command starts again on a thread of its own.
    private var quickLimit = Int.max
    private var stepLimit = Int.max
    private var replyLimit = Int.max
    private(set) var matchLimit = Int.max
    private var memory: QueryMemory?
    private var isWriter = false
    /// The bytes that it may still hold without a reservation. Like GET, a command can always return its whole value.
    private var freeByteCount = Int.max
    private var reservation: QueryMemory.Reservation?
    private(set) var dialect = PathDialect.standard
    /// Whether the command would have had another result in the other dialect.
    var dependsOnDialect = false

    /// A part of the reply is in a text, and then in the reply buffer.
    private static var copyCount: Int { 2 }

    /// Creates work without limits.
    init() {}

    /// A primary or a file has run its command already, so that has no limits.
    init(for call: Call, documentBytes: Int) {
        self = call.host.isReplaying ? Work() : Work(documentBytes: documentBytes, longestString: call.longestString)
        dialect = PathDialect(of: call)
        if !call.host.isReplaying {
            memory = call.host.queryMemory
            isWriter = call.command.flags.contains(.write)
            freeByteCount = QueryMemory.Reservation.step + Self.copyCount * 2 * documentBytes
        }
        if call.host.mayLeaveWorker { quickLimit = Call.longVisit }
    }

    init(documentBytes: Int, longestString: Int) {
        stepLimit = 2_000_000 + 8 * documentBytes
        replyLimit = max(longestString, 2 * documentBytes)
        matchLimit = 4_000_000
    }

    mutating func spend(_ steps: Int) throws(JSONError) {
        stepCount += steps
        if stepCount > stepLimit { throw .tooMuchWork }
        if stepCount > quickLimit { throw .command(.takesLong) }
    }

    /// Counts copying, comparing or freeing.
    mutating func touch(byteCount: Int) throws(JSONError) { try spend(1 + byteCount / 32) }

    /// Counts a part of the reply, before it is written.
    mutating func write(byteCount: Int) throws(JSONError) {
        writtenByteCount += byteCount
        if writtenByteCount > replyLimit { throw .replyTooLarge }
        try touch(byteCount: byteCount)
        try hold(byteCount: Self.copyCount * byteCount)
    }

    /// Announces memory that the command keeps.
    @inline(__always)
    mutating func hold(byteCount: Int) throws(JSONError) {
        freeByteCount -= byteCount
        if freeByteCount < 0 { try reserve() }
    }

    /// Returns the memory of matches that a filter has looked at.
    mutating func release(byteCount: Int) { freeByteCount += byteCount }

    @inline(never)
    private mutating func reserve() throws(JSONError) {
        let reservation = reservation ?? QueryMemory.Reservation(in: memory, for: isWriter ? .writer : .query)
        do { try reservation.grow(by: -freeByteCount) } catch { throw .command(error) }
        freeByteCount = 0
        self.reservation = reservation
    }
}
