// The rows of a result with the names of their columns, and the forms in which replies show them.

internal import ApusProtocol

struct ResultTable {
    var rows: ArraySlice<Row>
    let columns: [(name: [UInt8], column: Int)]
    let total: Int

    /// Announces the work of writing the rows.
    init(_ rows: [Row], columns: [(name: [UInt8], column: Int)], total: Int, _ budget: Budget) throws {
        self.rows = rows[...]
        self.columns = columns
        self.total = total
        try budget.spend(byteCount / 8)
    }

    var byteCount: Int { rows.reduce(0) { $0 + $1.byteCount } }

    /// Removes the first rows, and returns them.
    mutating func take(_ count: Int) -> ResultTable {
        var first = self
        first.rows = rows.prefix(count)
        rows = rows.dropFirst(count)
        return first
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
}

extension ReplyBuffer {
    func bulk(_ bytes: [UInt8]) { bytes.withBytes { bulk($0) } }
    func simple(quoting bytes: [UInt8]) { bytes.withBytes { simple(quoting: $0) } }

    /// Writes a name that only RESP3 shows.
    func label(_ name: StaticString) { if version == 3 { simple(name) } }
}
