// The value of a key of the type ReJSON-RL, and its form in RDB files and DUMP payloads.
//
//     encoding 2    text  number  [string string]    the strings follow unless the number is 0
//     encoding 3    text                             Apus writes this one, which Redis and Valkey read
//     encoding 4    CBOR

internal import ApusKeyspace
internal import ApusPersistence
internal import ApusProtocol

struct Document {
    /// Normalized.
    private(set) var root: Piece

    /// The most containers around a value that a client can store, as in Redis.
    static var greatestDepth: Int { 127 }
    /// Redis limits the depth of each argument only, so its files and its replication stream can have more.
    static var greatestForeignDepth: Int { 256 }

    init(_ root: Piece) { self.root = root }

    /// Lets `body` change the value at the end of `steps`, if there is one.
    mutating func edit(at steps: [PathStep], _ body: (inout Piece) -> Void) {
        root.edit(at: steps[...], body)
        root.normalize()
    }
}

extension Document: BoxedValue {
    static let kind = ValueKind(name: "ReJSON-RL", encodingName: "raw", digestNumber: 5)

    /// An empty container is a document, too.
    var count: Int { 1 }
    var usedBytes: Int { root.usedBytes }

    mutating func freeSlice(budget: inout Int) -> Bool { root.freeSlice(budget: &budget) }

    func digest(into digest: inout some ValueDigest) { root.node.text.withBytes { digest.append($0) } }

    static var hasPlainForm: Bool { true }
    var plainForm: [UInt8] { root.blocks.isEmpty ? root.text : root.node.text }

    static func make(fromPlainForm text: Bytes) -> Document {
        guard text.count > Piece.greatestSize else { return Document(Piece(text: text.array)) }
        guard let root = try? JSONParser.read(text, greatestDepth: .max).value else {
            preconditionFailure("the text of a document is invalid")
        }
        return Document(root)
    }

    func checkInvariants() { Self.check(root) }

    private static func check(_ piece: Piece) {
        precondition(piece.text.withBytes(\.placeholderCount) == piece.blocks.count, "a placeholder has no block")
        for block in piece.blocks {
            block.rope.checkInvariants()
            var count = 0
            block.rope.forEach { chunk in
                check(chunk.piece)
                precondition(block.kind == .string || chunk.unpacked.node.count == chunk.count, "a chunk is miscounted")
                count += chunk.count
            }
            precondition(block.kind == .string || count == block.count, "a block is miscounted")
        }
    }
}

extension Document: StoredValue {
    static let format = ValueFormat(module: "ReJSON-RL", encoding: 3, reading: 2...4, allowsCopy: true)

    func write(to encoder: inout RDBEncoder) { root.node.text.withBytes { encoder.write(moduleString: $0) } }

    init(from decoder: inout RDBDecoder) throws(RDBError) {
        let (start, depth) = (decoder.offset, Self.greatestForeignDepth)
        var text = try decoder.readModuleString()
        if decoder.moduleEncoding == 2, try decoder.readModuleNumber() != 0 {
            for _ in 0..<2 { _ = try decoder.readModuleString() }
        }
        if decoder.moduleEncoding == 4 {
            text = .owned(text.withBytes { try? CBORReader.text(of: $0, greatestDepth: depth) } ?? [])
        }
        guard let root = text.withBytes({ try? JSONParser.read($0, greatestDepth: depth).value }) else {
            throw .invalidValue("the JSON is invalid, or nested more than \(depth) levels deep", offset: start)
        }
        self.init(root)
    }
}
