// One layer of the graph: a row with links for each of its nodes.
//
// A row consists of 32-bit numbers: its node, the node's row in the layer above plus one, the number of links, and the
// linked nodes. In the lowest layer, the row of a node is its own number.

internal import ApusProtocol

struct Layer {
    /// The nodes that a row links to. They are valid until the layer changes.
    struct Links: RandomAccessCollection {
        fileprivate let row: Bytes
        let endIndex: Int
        var startIndex: Int { 0 }

        subscript(position: Int) -> Int {
            @inline(__always) get { Int(row.word32(at: Offset.links &+ 4 &* position)) }
        }
    }

    private enum Offset {
        static var node: Int { 0 }
        static var rowAbove: Int { 4 }
        static var count: Int { 8 }
        static var links: Int { 12 }
    }

    /// The most links that a row can have.
    let capacity: Int
    private var rows: Records

    /// The chunks are small, because an insertion during a snapshot copies one for each new link.
    init(capacity: Int) {
        (self.capacity, rows) = (capacity, Records(stride: Offset.links + 4 * capacity, chunkByteCount: 14 << 10))
    }

    var rowCount: Int { rows.count }
    var usedBytes: Int { rows.usedBytes }

    func node(ofRow row: Int) -> Int { Int(rows[row].word32(at: Offset.node)) }

    func row(above row: Int) -> Int? {
        let number = Int(rows[row].word32(at: Offset.rowAbove))
        return number == 0 ? nil : number - 1
    }

    @inline(__always)
    func links(ofRow row: Int) -> Links {
        let bytes = rows[row]
        return Links(row: bytes, endIndex: Int(bytes.word32(at: Offset.count)))
    }

    @inline(__always) func prefetch(row: Int) { rows.prefetch(row) }

    // MARK: Changing

    /// Adds a row without links, and returns it.
    mutating func append(node: Int) -> Int {
        rows.append()
        set(node: node, ofRow: rowCount - 1)
        return rowCount - 1
    }

    /// Removes a row. The last one takes its place.
    mutating func remove(row: Int) { rows.remove(at: row) }

    mutating func set(node: Int, ofRow row: Int) { rows.set(row, at: Offset.node, to: UInt32(node)) }

    mutating func set(rowAbove: Int?, ofRow row: Int) {
        rows.set(row, at: Offset.rowAbove, to: UInt32((rowAbove ?? -1) + 1))
    }

    /// The row must have room.
    mutating func add(link node: Int, toRow row: Int) {
        let count = links(ofRow: row).count
        rows.set(row, at: Offset.links + 4 * count, to: UInt32(node))
        rows.set(row, at: Offset.count, to: UInt32(count + 1))
    }

    mutating func remove(link node: Int, fromRow row: Int) {
        let links = links(ofRow: row)
        replace(link: node, by: links[links.count - 1], inRow: row)
        rows.set(row, at: Offset.count, to: UInt32(links.count - 1))
    }

    mutating func replace(link node: Int, by other: Int, inRow row: Int) {
        guard let position = links(ofRow: row).firstIndex(of: node) else {
            preconditionFailure("a link has no reverse")
        }
        rows.set(row, at: Offset.links + 4 * position, to: UInt32(other))
    }

    mutating func freeSlice(budget: inout Int) -> Bool { rows.freeSlice(budget: &budget) }
}
