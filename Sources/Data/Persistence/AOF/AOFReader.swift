// Reads an append-only file that arrives in pieces: commands, or an RDB file and then commands.

public import ApusProtocol

public enum AOFItem {
    /// An item of the RDB file with which the append-only file begins.
    case preamble(RDBItem)
    /// A command. Its arguments are valid until the next call of the reader.
    case command(Arguments)
    /// The following commands ran in this second of the Unix time.
    case timestamp(Int64)
    /// The offset in the change log after the previous commands.
    case logOffset(Int64)
    /// The position in the replication history after the previous commands.
    case position(AOFPosition)
}

/// How an append-only file ends.
public enum AOFEnd: Equatable, Sendable {
    case complete
    /// The last command, transaction or block is incomplete or damaged. The file must be truncated to this size before
    /// more is appended. The caller must discard any commands of an incomplete transaction that it has got.
    case cut(to: Int)
}

/// An incremental parser for append-only files. Call `append` or `fill` with the next bytes, then `next` until it
/// returns nil, and so on. Call `finish` when there are no more bytes. A reader must not be used after an error.
///
/// The commands of a block (`AOFBlock`) are returned only when the whole block has arrived and its checksum is right.
public final class AOFReader {
    private enum Phase {
        case start
        case preamble(RDBFileReader)
        case commands
        /// Between the first and the last line of a block.
        case block
        /// In a block whose checksum is right. `end` is where its last line begins in the file.
        case intactBlock(end: Int, lastLineByteCount: Int, logOffset: Int64)
        /// After a damaged block, or after a syntax error in a file that has blocks.
        case search
        /// In zeros at the end of the file. A power loss leaves such zeros if the file's new size reached the disk, but
        /// its last bytes did not.
        case zeros
    }

    private let rules: RDBReadingRules
    private var phase = Phase.start
    private let buffer = InputBuffer()
    /// The position of the buffer's first byte in the file.
    private var bufferPosition = 0
    /// The offset in the buffer after the last command or comment that was consumed.
    private var readEnd = 0
    private var scanner = AOFScanner()
    private var search = AOFBlockSearch()
    /// Whether a block has begun. Only Apus writes blocks.
    public private(set) var hasBlocks = false
    private var isInsideTransaction = false
    private let arguments = ArgumentVector(capacity: 16)

    /// The size to which the file can be truncated without splitting a command, a transaction or a block.
    public private(set) var intactByteCount = 0

    /// - Parameter rules: the rules for the RDB preamble, if the file has one.
    public init(_ rules: RDBReadingRules = RDBReadingRules()) { self.rules = rules }

    // MARK: Bytes in

    public func append(_ bytes: Bytes) {
        guard !bytes.isEmpty else { return }
        if case .start = phase { chooseFormat(bytes) }
        if case .preamble(let reader) = phase { return reader.append(bytes) }
        dropReadBytes()
        buffer.append(bytes)
    }

    /// Lets the closure write at most `limit` bytes into the reader's buffer. Returns the closure's result: the number
    /// of bytes written, or a negative number on failure.
    public func fill(atMost limit: Int, _ fill: (UnsafeMutableRawPointer, Int) -> Int) -> Int {
        if case .preamble(let reader) = phase { return unsafe reader.fill(atMost: limit, fill) }
        dropReadBytes()
        let written = unsafe buffer.fill(atMost: limit, fill)
        if case .start = phase, written > 0 {
            chooseFormat(buffer.bytes)
            if case .preamble(let reader) = phase {
                reader.append(buffer.bytes)
                buffer.release()
            }
        }
        return written
    }

    private func chooseFormat(_ start: Bytes) {
        phase = RDBFileReader.recognizes(start) ? .preamble(RDBFileReader(rules)) : .commands
    }

    private func dropReadBytes() {
        buffer.consume(readEnd)
        bufferPosition += readEnd
        scanner.offset -= readEnd
        readEnd = 0
    }

    // MARK: Items out

    /// Returns the next item; nil if more bytes are needed.
    public func next() throws(AOFError) -> AOFItem? {
        while true {
            switch phase {
            case .start: return nil
            case .preamble(let reader):
                if let item = try readPreamble(reader) { return .preamble(item) }
                guard reader.isAtEnd else { return nil }
                leavePreamble(reader)
            case .commands:
                do throws(AOFSyntaxError) {
                    guard try scanner.skip(buffer.bytes) else { return nil }
                } catch {
                    let position = bufferPosition + scanner.offset
                    guard hasBlocks || skipTornBegin() else { throw AOFError(.syntax(error), at: position) }
                    phase = hasBlocks ? .search : .zeros
                    continue
                }
                if let item = try takeItem() { return item }
            case .block: guard try checkBlock() else { return nil }
            case .intactBlock(let end, let lastLineByteCount, let logOffset):
                guard bufferPosition + readEnd < end else {
                    finishBlock(lastLineByteCount: lastLineByteCount)
                    return .logOffset(logOffset)
                }
                // `checkBlock` has scanned these commands already, so this cannot fail.
                guard (try? scanner.skip(buffer.bytes)) == true else { return nil }
                if let item = try takeItem() { return item }
            case .search:
                try searchBlock()
                return nil
            case .zeros:
                let rest = buffer.bytes[readEnd..<buffer.count]
                if let index = (0..<rest.count).first(where: { rest[$0] != 0 }) {
                    let error = AOFSyntaxError.unexpectedByte(0, expected: "*")
                    throw AOFError(.syntax(error), at: bufferPosition + readEnd + max(0, index - 1))
                }
                readEnd = buffer.count
                return nil
            }
        }
    }

    /// Returns how the file ends. Call it after the last bytes were added and `next` has returned nil.
    public func finish() throws(AOFError) -> AOFEnd {
        if case .preamble(let reader) = phase {
            do { try reader.finish() } catch { throw AOFError(.preamble(error), at: error.offset) }
        }
        // A damaged length can make the rest of the file look like one incomplete argument.
        if case .block = phase { try searchBlock() }
        let isComplete = intactByteCount == bufferPosition + buffer.count
        if case .search = phase { return .cut(to: intactByteCount) }
        return isComplete ? .complete : .cut(to: intactByteCount)
    }

    private func readPreamble(_ reader: RDBFileReader) throws(AOFError) -> RDBItem? {
        do { return try reader.next() } catch { throw AOFError(.preamble(error), at: error.offset) }
    }

    private func leavePreamble(_ reader: RDBFileReader) {
        if !reader.rest.isEmpty { buffer.append(reader.rest) }
        (bufferPosition, intactByteCount) = (reader.positionInFile, reader.positionInFile)
        phase = .commands
    }

    /// Consumes the command or comment that the scanner has just passed. Returns nil for a comment that is neither a
    /// timestamp nor a position.
    private func takeItem() throws(AOFError) -> AOFItem? {
        let bytes = buffer.bytes[readEnd..<scanner.offset]
        readEnd = scanner.offset
        if bytes[0] == UInt8(ascii: "#") { return try takeComment(bytes) }
        defer { noteIntact() }
        arguments.truncate(to: 0)
        let count = AOFScanner.read(bytes, into: arguments)
        if count == 1 {
            switch arguments.slice(from: 0, count: 1)[0].text.uppercased() {
            case "MULTI": isInsideTransaction = true
            case "EXEC": isInsideTransaction = false
            default: break
            }
        }
        return .command(arguments.slice(from: 0, count: count))
    }

    private func takeComment(_ comment: Bytes) throws(AOFError) -> AOFItem? {
        if comment.isEqual(to: AOFBlock.begin) {
            phase = .block
            return nil
        }
        if comment.hasPrefix(AOFBlock.endPrefix) {
            throw AOFError(.blockEndWithoutBegin, at: bufferPosition + readEnd)
        }
        try AOFFormat.check(comment, at: bufferPosition + readEnd - comment.count)
        noteIntact()
        return AOFPosition(comment).map { .position($0) } ?? timestamp(comment).map { .timestamp($0) }
    }

    private func noteIntact() {
        if case .intactBlock = phase { return }
        if !isInsideTransaction { intactByteCount = bufferPosition + readEnd }
    }

    /// Parses a comment like "#TS:1795398837".
    private func timestamp(_ comment: Bytes) -> Int64? {
        guard comment.hasPrefix(AOFTimestamp.prefix) else { return nil }
        let text = comment.array.dropFirst(AOFTimestamp.prefix.count).prefix { $0 != UInt8(ascii: "\r") }
        return Array(text).withBytes { parseInteger($0) }
    }

    // MARK: Blocks

    /// Scans to the end of a block, verifies its checksum, and sets `phase` to `intactBlock` or `search`. Returns false
    /// if more bytes are needed.
    private func checkBlock() throws(AOFError) -> Bool {
        while true {
            let start = scanner.isInsideCommand ? nil : scanner.offset
            do {
                guard try scanner.skip(buffer.bytes) else { return false }
            } catch {
                phase = .search
                return true
            }
            guard let start, buffer.bytes[start] == UInt8(ascii: "#") else { continue }
            let comment = buffer.bytes[start..<scanner.offset]
            // A newer format may end its blocks in another way, so this check cannot wait for the checksum.
            try AOFFormat.check(comment, at: bufferPosition + start)
            if comment.isEqual(to: AOFBlock.begin) || comment.hasPrefix(AOFBlock.endPrefix) {
                try closeBlock(at: start, with: comment)
                return true
            }
        }
    }

    /// Detects a torn write: a prefix of a block's first line, possibly empty, and then a zero byte. Skips the prefix
    /// and returns true if the next bytes have this form.
    private func skipTornBegin() -> Bool {
        let rest = buffer.bytes[scanner.offset..<buffer.count]
        guard let count = rest.firstIndex(of: 0), count < AOFBlock.begin.count,
            AOFBlock.begin.starts(with: rest[0..<count].array)
        else { return false }
        readEnd = scanner.offset + count
        return true
    }

    private func closeBlock(at end: Int, with line: Bytes) throws(AOFError) {
        var block = AOFBlock()
        block.update(with: buffer.bytes[readEnd..<end])
        guard let logOffset = block.logOffset(in: line) else {
            // As a torn end, the other commands of the block would be dropped.
            if block.wasEdited(endingWith: line) { throw AOFError(.editedBlock, at: intactByteCount) }
            phase = .search
            return
        }
        hasBlocks = true
        phase = .intactBlock(end: bufferPosition + end, lastLineByteCount: line.count, logOffset: logOffset)
        scanner.offset = readEnd
    }

    private func finishBlock(lastLineByteCount: Int) {
        readEnd += lastLineByteCount
        scanner.offset = readEnd
        phase = .commands
        noteIntact()
    }

    /// Throws if an intact block follows the damaged one, because truncating the file would then lose valid commands.
    private func searchBlock() throws(AOFError) {
        let (byteCount, hasFoundBlock) = search.search(buffer.bytes[readEnd..<buffer.count])
        readEnd += byteCount
        if hasFoundBlock {
            throw AOFError(.damagedBlock(intactEnd: bufferPosition + readEnd), at: intactByteCount)
        }
    }
}
