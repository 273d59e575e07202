// Writes commands in RESP. In files, they form checksummed blocks.

internal import ApusKeyspace
internal import ApusProtocol

/// Passes commands to `output` in pieces. If there is a `logOffset`, they form blocks as `AOFBlock` describes.
struct CommandWriter {
    private var bytes: [UInt8] = []
    private var block = AOFBlock()
    /// The number of bytes of the current block that were passed to `output`; nil between two blocks.
    private var blockByteCount: Int?
    private let output: (Bytes) -> Void
    /// The change log offset that is written in the last line of every block. If it is nil, only commands are written.
    private let logOffset: Int64?
    /// The line of `AOFFormat`, until the first block begins.
    private var formatLine: [UInt8]?

    private static let pieceByteCount = 64 << 10

    init(logOffset: Int64?, serverVersion: String? = nil, output: @escaping (Bytes) -> Void) {
        (self.logOffset, self.output) = (logOffset, output)
        formatLine = serverVersion.map(AOFFormat.line)
    }

    /// Begins a command. Exactly `argumentCount` arguments must follow.
    mutating func begin(_ name: String, argumentCount: Int) {
        beginBlock()
        bytes.append(arrayOf: argumentCount + 1)
        write(name)
    }

    /// Call it only between two commands.
    mutating func write(comment line: [UInt8]) {
        beginBlock()
        bytes += line
    }

    private mutating func beginBlock() {
        if blockByteCount == nil {
            if logOffset != nil { AOFBlock.begin.withBytes { output($0) } }
            if let line = formatLine.take() { bytes += line }
            blockByteCount = 0
        }
    }

    mutating func write(_ argument: Bytes) {
        bytes.append(headOfBulk: argument.count)
        if argument.count >= Self.pieceByteCount {
            passOn()
            if logOffset != nil { block.update(with: argument) }
            output(argument)  // A long argument is not copied.
            blockByteCount = (blockByteCount ?? 0) + argument.count
        } else {
            bytes.append(argument)
        }
        endArgument()
    }

    mutating func write(_ text: String) {
        bytes.append(headOfBulk: text.utf8.count)
        bytes += text.utf8
        endArgument()
    }

    mutating func write(_ value: StringValue) { value.withBytes { write($0) } }
    mutating func write(_ number: Int64) { withIntegerText(number) { write($0) } }
    mutating func write(_ id: StreamID) { id.withText { write($0) } }

    /// Ends the block if it has at least `pieceByteCount` bytes. Call it only between two commands.
    mutating func endLargeBlock() {
        if (blockByteCount ?? 0) + bytes.count >= Self.pieceByteCount { endBlock() }
    }

    mutating func endBlock() {
        guard blockByteCount != nil else { return }
        passOn()
        if let logOffset { block.end(logOffset: logOffset).withBytes { output($0) } }
        (block, blockByteCount) = (AOFBlock(), nil)
    }

    private mutating func endArgument() {
        bytes.endLine()
        if bytes.count >= Self.pieceByteCount { passOn() }
    }

    private mutating func passOn() {
        bytes.withBytes { piece in
            if logOffset != nil { block.update(with: piece) }
            output(piece)
        }
        blockByteCount = (blockByteCount ?? 0) + bytes.count
        bytes.removeAll(keepingCapacity: true)
    }
}

extension [UInt8] {
    /// Appends the RESP header of an array with `count` elements.
    mutating func append(arrayOf count: Int) { append("*", count) }

    mutating func append(headOfBulk byteCount: Int) { append("$", byteCount) }

    mutating func append(bulk word: Bytes) {
        append(headOfBulk: word.count)
        append(word)
        endLine()
    }

    private mutating func append(_ mark: Unicode.Scalar, _ number: Int) {
        append(UInt8(ascii: mark))
        withIntegerText(Int64(number)) { append($0) }
        endLine()
    }

    fileprivate mutating func endLine() {
        append(UInt8(ascii: "\r"))
        append(UInt8(ascii: "\n"))
    }
}
