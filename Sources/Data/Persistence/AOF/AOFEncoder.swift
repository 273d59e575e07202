// Encodes commands for an append-only file, and adds SELECT, timestamps, replication positions and the checksum lines
// of `AOFBlock`.

public import ApusProtocol

/// The comment before the commands of a second: "#TS:" and the Unix time (`aof-timestamp-enabled`).
enum AOFTimestamp {
    static let prefix = Array("#TS:".utf8)
}

/// Buffers the commands of the change log (the stream of all writes) until they are written to the disk.
public struct AOFEncoder {
    private var bytes: [UInt8] = []
    private var block: AOFBlock?
    /// The database that the encoded commands have selected; nil before the first command.
    private var database: Int?
    /// Whether a timestamp is written before the first command of each second.
    public var hasTimestamps: Bool
    /// The time of the last timestamp that this encoder has written.
    private var seconds: Int64?
    /// The offset in the change log after the last command.
    private var logOffset: Int64 = 0
    /// The replication position to write at the end of the open block; nil if it is unknown or no block is open.
    private var position: AOFPosition?
    /// The line of `AOFFormat`, until the first block begins.
    private var formatLine: [UInt8]?

    /// Begins a file, or continues one.
    ///
    /// - Parameter serverVersion: the version that the first block names; nil leaves the line of `AOFFormat` out.
    public init(hasTimestamps: Bool, serverVersion: String? = nil) {
        self.hasTimestamps = hasTimestamps
        formatLine = serverVersion.map(AOFFormat.line)
    }

    public var isEmpty: Bool { bytes.isEmpty }
    /// The number of bytes that wait to be written, without the end of the last block.
    public var byteCount: Int { bytes.count }

    /// Appends commands that belong together: one command, a transaction, or the effects of a script.
    ///
    /// - Parameters:
    ///   - commands: complete commands, as arrays of bulk strings.
    ///   - database: the database in which they begin.
    ///   - endDatabase: the database that they have selected at the end.
    ///   - seconds: the Unix time.
    ///   - logOffset: the offset in the change log after the commands.
    ///   - position: the position in the replication history after them; nil if it is not known.
    public mutating func append(
        _ commands: Bytes,
        in database: Int,
        endingIn endDatabase: Int? = nil,
        at seconds: Int64,
        logOffset: Int64,
        position: AOFPosition? = nil
    ) {
        if hasTimestamps, seconds != self.seconds {
            // A file can be truncated at a timestamp, so a timestamp must not be inside a block.
            closeBlock()
            bytes += AOFTimestamp.prefix + Array("\(seconds)\r\n".utf8)
            self.seconds = seconds
        }
        if database != self.database {
            var select: [UInt8] = []
            select.append(arrayOf: 2)
            for word in ["SELECT", "\(database)"] { Array(word.utf8).withBytes { select.append(bulk: $0) } }
            select.withBytes { write($0) }
        }
        write(commands)
        self.database = endDatabase ?? database
        self.logOffset = logOffset
        self.position = position
    }

    /// Sets the replication position that is written at the end of the current block. Opens a block if none is open.
    public mutating func mark(_ position: AOFPosition) {
        if block == nil { [].withBytes { write($0) } }
        self.position = position
    }

    /// Completes the block and returns all bytes for the file. They must be written together.
    public mutating func take() -> [UInt8] {
        closeBlock()
        defer {
            // The next block probably has a similar size.
            let capacity = min(2 * bytes.count, 256 << 10)
            bytes = []
            bytes.reserveCapacity(capacity)
        }
        return bytes
    }

    private mutating func write(_ commands: Bytes) {
        var block = block ?? beginBlock()
        block.update(with: commands)
        bytes.append(commands)
        self.block = block
    }

    private mutating func beginBlock() -> AOFBlock {
        var block = AOFBlock()
        bytes += AOFBlock.begin
        if let line = formatLine.take() {
            line.withBytes { block.update(with: $0) }
            bytes += line
        }
        return block
    }

    private mutating func closeBlock() {
        if block != nil, let position { position.line.withBytes { write($0) } }
        guard let block else { return }
        bytes += block.end(logOffset: logOffset)
        (self.block, position) = (nil, nil)
    }
}
