// Numbers and tables for people.

enum Figures {
    /// Such as `45 s` or `3 min`.
    static func duration(seconds: Double) -> String {
        let whole = Int(min(max(seconds, 0), 1e9).rounded(.up))
        return whole < 120 ? "\(whole) s" : whole < 7200 ? "\(whole / 60) min" : "\(whole / 3600) h"
    }

    /// Such as `80 µs` or `12 ms`.
    static func duration(microseconds: Int) -> String {
        microseconds < 10_000 ? "\(microseconds) µs" : "\(microseconds / 1000) ms"
    }

    /// Aligns the cells. The first row is the header, and columns that are empty below it are left out.
    ///
    /// - Parameter numbers: the columns that are aligned to the right.
    static func table(_ rows: [[String]], numbers: ClosedRange<Int>) -> [String] {
        let columns = rows[0].indices.filter { column in rows.dropFirst().contains { !$0[column].isEmpty } }
        let widths = rows[0].indices.map { column in rows.map(\.[column].count).max() ?? 0 }
        return rows.map { row in
            let cells = columns.map { column in
                let padding = String(repeating: " ", count: widths[column] - row[column].count)
                return numbers.contains(column) ? padding + row[column] : row[column] + padding
            }
            return String(cells.joined(separator: "  ").reversed().drop { $0 == " " }.reversed())
        }
    }
}
