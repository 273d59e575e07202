// Turns the bytes of a log, which arrive in pieces, into units. It follows SELECT, MULTI and renamed commands for its reader.

internal import ApusArchive
package import ApusProtocol

/// A command of the log that means something to a reader. Its arguments are valid until the next call of the decoder.
package enum LogUnit {
    case change(LogChange)
    case record(LogRecord, Arguments)
    /// SELECT, MULTI or EXEC. The decoder has followed it already.
    case control(LogVerb, Arguments)
}

package struct LogChange {
    /// The command under its original name.
    package let words: Arguments
    /// Nil before the first SELECT or `MarkContext`, unless the decoder was told the database.
    package let database: Int?
    /// Whether the command only moves a key within the cluster.
    package let isMove: Bool

    package init(_ words: Arguments, in database: Int?, isMove: Bool) {
        (self.words, self.database, self.isMove) = (words, database, isMove)
    }
}

/// Call `append` with the next bytes, then `next` until it returns nil, and so on. The first bytes must begin a command.
///
/// Thread: one.
package final class LogDecoder {
    package struct Damage: Error, Equatable {
        /// Completes the sentence "The log has …".
        package let finding: String
    }

    /// The end of the last whole command.
    package private(set) var offset: Int64
    package private(set) var database: Int?
    /// Whether the changes and records since the last MULTI still wait for their EXEC.
    package private(set) var isInMulti = false
    /// The settings with which the next commands were written.
    package private(set) var settings: ReplaySettings
    package let assumedSettings: ReplaySettings
    private let (input, requests) = (InputBuffer(), RequestBatch())
    private let limits = RequestLimits(bulkByteCount: 1 << 40, checksLineEnds: true)
    private var partial = PartialRequest()
    /// The number of bytes at the start of `input` that were decoded.
    private var readByteCount = 0
    /// Owns the arguments of the last command, if that was renamed.
    private var original: OwnedArguments?
    private var isMove = false

    /// - Parameter assumedSettings: those of a log that names none, as that of 1.2.
    package init(at offset: Int64 = 0, database: Int? = nil, assuming assumedSettings: ReplaySettings = .init()) {
        (self.offset, self.database) = (offset, database)
        (settings, self.assumedSettings) = (assumedSettings, assumedSettings)
    }

    /// The end of the bytes so far.
    package var endOffset: Int64 { offset + Int64(input.count - readByteCount) }

    package func append(_ piece: Bytes) {
        dropReadBytes()
        input.append(piece)
    }

    /// Returns nil if more bytes are needed. Skips the commands that change nothing, and records of unknown kinds.
    package func next() throws(Damage) -> LogUnit? {
        while let words = try nextCommand() {
            if let unit = try unit(of: words) { return unit }
        }
        dropReadBytes()
        return nil
    }

    private func dropReadBytes() { if readByteCount > 0 { input.consume(exchange(&readByteCount, with: 0)) } }

    private func nextCommand() throws(Damage) -> Arguments? {
        let bytes = input.bytes
        guard readByteCount < bytes.count else { return nil }
        // The parser would take any other line for an inline command.
        guard bytes[readByteCount] == UInt8(ascii: "*") else { throw Damage(finding: "no command") }
        let (end, stop) = requests.fill(from: bytes, at: readByteCount, limits: limits, partial: &partial, atMost: 1)
        if case .failed = stop { throw Damage(finding: "no command") }
        guard end > readByteCount else { return nil }
        guard requests.count == 1, requests[0].count > 0 else { throw Damage(finding: "no command") }
        offset += Int64(end - readByteCount)
        readByteCount = end
        return requests[0]
    }

    private func unit(of logged: Arguments) throws(Damage) -> LogUnit? {
        var (words, verb) = (logged, LogVerb(logged[0]))
        // The node itself writes the records, so no renaming applies to their PING.
        if verb != .ping, let renamed = settings.original(of: logged) {
            original = renamed
            (words, verb) = (renamed.arguments, LogVerb(renamed.arguments[0]))
        }
        switch verb {
        case .change: return .change(LogChange(words, in: database, isMove: exchange(&isMove, with: false)))
        case .message: return nil
        case .ping:
            guard words.count == 2, let record = LogRecord(words[1]) else { return nil }
            follow(record)
            return .record(record, words)
        case .select:
            guard words.count == 2, let number = parseInteger(words[1]), (0..<1 << 31).contains(number) else {
                throw Damage(finding: "a bad SELECT")
            }
            database = Int(number)
        case .multi, .exec: isInMulti = verb == .multi
        }
        return .control(verb, words)
    }

    private func follow(_ record: LogRecord) {
        switch record {
        // The settings follow each mark, unless they are the defaults.
        case .mark: settings = assumedSettings
        case .settings(let named): settings = named
        case .context(let context): database = context.database
        case .move: isMove = true
        default: break
        }
    }
}
