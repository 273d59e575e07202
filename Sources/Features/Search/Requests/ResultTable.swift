// The rows of a result with the names of their columns, and the forms in which replies show them.

internal import ApusProtocol

struct ResultTable {
    var rows: ArraySlice<Row>
    let columns: [(name: [UInt8], column: Int)]
    let total: Int

    /// Announces the work and the memory of writing the rows, too.
    init(_ rows: ArraySlice<Row>, columns: [(name: [UInt8], column: Int)], total: Int, _ budget: Budget) throws {
        self.init(rows: rows, columns: columns, total: total)
        try announce(to: budget)
    }

    init(rows: ArraySlice<Row>, columns: [(name: [UInt8], column: Int)], total: Int) {
        self.rows = rows
        self.columns = columns
        self.total = total
    }

    var byteCount: Int { rows.reduce(0) { $0 + $1.byteCount } }

    func announce(to budget: Budget) throws {
        let (byteCount, nameByteCount) = (byteCount, columns.reduce(0) { $0 + $1.name.count })
        try budget.spend(byteCount / 8)
        try budget.hold(byteCount + rows.count * nameByteCount)
    }

    /// Writes the names and values of a row. A column replaces a field of the document that has its name.
    func writeValues(of row: Row, to reply: ReplyBuffer) {
        let present = columns.filter { row[$0.column] != .missing }
        let places = stride(from: 0, to: row.fields.count - 1, by: 2).filter { place in
            !present.contains { row.fields[place] == .text($0.name) }
        }
        reply.map(present.count + places.count)
        for (name, column) in present {
            reply.bulk(name)
            row[column].write(to: reply)
        }
        for place in places {
            row.fields[place].write(to: reply)
            row.fields[place + 1].write(to: reply)
        }
    }

    /// Writes the frame of FT.SEARCH and FT.AGGREGATE.
    ///
    /// - Parameter width: the number of elements that `writeRow` writes. In RESP3, each follows its name.
    func write(to reply: ReplyBuffer, width: Int, _ writeRow: (Row) -> Void) {
        guard reply.version == 3 else {
            reply.array(1 + width * rows.count)
            reply.integer(total)
            return rows.forEach(writeRow)
        }
        reply.map(5)
        reply.append("+attributes\r\n*0\r\n+total_results\r\n" as StaticString)
        reply.integer(total)
        reply.append("+format\r\n+STRING\r\n+results\r\n" as StaticString)
        reply.array(rows.count)
        for row in rows {
            reply.map(width + 1)
            writeRow(row)
            reply.append("+values\r\n*0\r\n" as StaticString)
        }
        reply.append("+warning\r\n*0\r\n" as StaticString)
    }

    /// Writes the reply of FT.AGGREGATE.
    func write(to reply: ReplyBuffer) {
        write(to: reply, width: 1) { row in
            reply.label("extra_attributes")
            writeValues(of: row, to: reply)
        }
    }

    /// Writes a page of a cursor, and the number with which the client gets more.
    func write(to reply: ReplyBuffer, cursor: Int) {
        reply.array(2)
        write(to: reply)
        reply.integer(cursor)
    }
}

extension ReplyBuffer {
    func bulk(_ bytes: [UInt8]) { bytes.withBytes { bulk($0) } }
    func simple(quoting bytes: [UInt8]) { bytes.withBytes { simple(quoting: $0) } }

    /// Writes a name that only RESP3 shows.
    func label(_ name: StaticString) { if version == 3 { simple(name) } }
}
