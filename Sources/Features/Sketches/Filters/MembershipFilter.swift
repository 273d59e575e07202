// The commands that Bloom and cuckoo filters have in common. Both consist of layers of bytes.
//
// SCANDUMP gives a header with the cursor 1, and then pieces of the layers. The cursor of a piece is one more than the
// offset of its end.

internal import ApusCommands
internal import ApusKeyspace
internal import ApusPersistence
internal import ApusProtocol

protocol MembershipFilter: Sketch, PiecewiseValue, ExactlyStoredValue {
    associatedtype Hash

    static func hash(of item: Bytes) -> Hash

    /// Creates the zeros that a header describes.
    init(header: Bytes, _ check: SizeCheck) throws(CommandError)

    var header: [UInt8] { get }
    var layerCount: Int { get }
    subscript(layer index: Int) -> PagedBytes { get set }

    func contains(_ hash: Hash) -> Bool
    func prefetch(_ hash: Hash)
}

extension MembershipFilter {
    static var missing: CommandError { .text("ERR not found") }
    static var present: CommandError { .text("ERR item exists") }

    /// Nil after the end.
    fileprivate func place(of offset: Int) -> (layer: Int, offset: Int)? {
        var rest = offset
        for layer in 0..<layerCount {
            guard rest >= self[layer: layer].count else { return (layer, rest) }
            rest -= self[layer: layer].count
        }
        return nil
    }

    func forEachPiece(_ body: (_ cursor: Int64, Bytes) -> Void) {
        header.withBytes { body(1, $0) }
        var cursor: Int64 = 1
        for layer in 0..<layerCount {
            self[layer: layer].forEachPiece { piece in
                cursor += Int64(piece.count)
                body(cursor, piece)
            }
        }
    }

    func digest(into digest: inout some ValueDigest) { forEachPiece { digest.append($1) } }

    mutating func freeSlice(budget: inout Int) -> Bool {
        (0..<layerCount).allSatisfy { self[layer: $0].freeSlice(budget: &budget) }
    }
}

enum FilterCommands<Value: MembershipFilter> {
    /// So many items wait for memory at the same time.
    private static var batchLength: Int { 16 }
    private static var pieceByteCount: Int { 1 << 20 }

    /// As in Redis, a key of another type has no items.
    @inline(__always)
    static func filter(_ call: Call) -> Box<Value>? { call.read(call.key(1))?.box(of: Value.self) }

    @inline(__always)
    static func exists(_ call: Call) {
        call.reply.boolean(filter(call)?.value.contains(Value.hash(of: call.arguments[2])) ?? false)
    }

    static func severalExist(_ call: Call) throws(CommandError) {
        let (box, end) = (filter(call), call.arguments.count)
        try call.prepareToVisit(end)
        call.reply.array(end - 2)
        guard let filter = box?.value else { return (2..<end).forEach { _ in call.reply.boolean(false) } }
        var hashes: [Value.Hash] = []
        hashes.reserveCapacity(batchLength)
        for start in stride(from: 2, to: end, by: batchLength) {
            hashes.removeAll(keepingCapacity: true)
            for index in start..<min(end, start + batchLength) { hashes.append(Value.hash(of: call.arguments[index])) }
            for hash in hashes { filter.prefetch(hash) }
            for hash in hashes { call.reply.boolean(filter.contains(hash)) }
        }
    }

    /// - Parameter end: writes what follows the cursor 0.
    static func dump(_ call: Call, badCursor: CommandError, end: (ReplyBuffer) -> Void) throws(CommandError) {
        let (filter, reply) = (try call.sketch(Value.self).value, call.reply)
        let cursor = try call.integer(2, in: 0...Int64.max, orThrow: badCursor, otherwise: badCursor)
        reply.array(2)
        guard cursor > 0 else {
            reply.integer(1)
            return filter.header.withBytes { reply.bulk($0) }
        }
        guard let (layer, start) = filter.place(of: cursor - 1) else {
            reply.integer(0)
            return end(reply)
        }
        let pages = filter[layer: layer]
        let bytes = pages.bytes(in: start..<min(pages.count, start + pieceByteCount))
        reply.integer(cursor + bytes.count)
        bytes.withBytes { reply.bulk($0) }
    }

    static func load(_ call: Call, _ event: StaticString, badCursor: CommandError) throws(CommandError) {
        let (key, bytes) = (call.key(1), call.arguments[3])
        let cursor = try call.integer(2, in: 1...Int64.max, orThrow: badCursor, otherwise: badCursor)
        guard cursor > 1 else {
            return try call.create(event) { () throws(CommandError) in try Value(header: bytes, call.checkedSize) }
        }
        let box = try call.changeableSketch(Value.self)
        guard cursor > bytes.count, let (layer, start) = box.value.place(of: cursor - 1 - bytes.count),
            bytes.count <= box.value[layer: layer].count - start
        else { throw .text("ERR The chunk is not within one layer of the filter") }
        call.change(box, of: key, .module(event)) { $0[layer: layer].replace(at: start, with: bytes) }
        call.reply.ok()
    }
}
