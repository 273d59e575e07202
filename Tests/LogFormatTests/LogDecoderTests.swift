// Tests for the decoder that all readers of a log share.

import ApusArchive
import ApusCluster
import ApusEngine
import ApusLink
import ApusLogFormat
import ApusProtocol
import ApusTransactions
import Testing

@Suite struct `The decoder of the log` {
    private static func command(_ words: [[UInt8]]) -> [UInt8] { Request(words: words).encoded }
    private static func line(_ text: String) -> [UInt8] { command(text.utf8.split(separator: 32).map(Array.init)) }
    private static func ping(_ record: [UInt8]) -> [UInt8] { command([Array("PING".utf8), record]) }

    private static let mark = Mark(of: 7, offset: 0, time: 10).encoded
    private static let context = MarkContext(database: 3, confirmedOffset: nil, placement: .initial).encoded
    private static let renaming = ping(
        ReplaySettings(renamings: [("SET", "put"), ("SELECT", "use"), ("PUBLISH", "tell")]).record ?? []
    )
    private static let records: [(bytes: [UInt8], name: String)] = [
        (mark, "mark"), (context, "context"), (ping(PlacementRule.initial.record), "placement"), (renaming, "settings"),
        (line("PING apus-unlogged-change"), "unloggedChange"), (line("PING apus-moved"), "move"),
        (ping(StandbyRecord(.copying).encoded), "standby"),
        (ping(Record.release(TransactionID(origin: 1, number: 2)).encoded), "transaction"),
        (line("PING apus-definitions"), "definitions"), (line("PING apus-transaction9"), "unreadable"),
    ]

    /// Returns a line for each unit, and one for the damage that ends the log.
    private func decode(_ pieces: [[UInt8]], withOffsets: Bool = false) -> [String] {
        let decoder = LogDecoder(at: 100)
        var lines: [String] = []
        for piece in pieces {
            piece.withBytes(decoder.append)
            do throws(LogDecoder.Damage) {
                while let unit = try decoder.next() {
                    let place = withOffsets ? " to \(decoder.offset)" : ""
                    lines.append(describe(unit) + (decoder.isInMulti ? " (open)" : "") + place)
                }
            } catch {
                return lines + [error.finding]
            }
        }
        #expect(decoder.endOffset == 100 + Int64(pieces.joined().count))
        return lines
    }

    private func describe(_ unit: LogUnit) -> String {
        switch unit {
        case .change(let change):
            change.words.arrays.map(\.text).joined(separator: " ") + " in \(change.database ?? -1)"
                + (change.isMove ? " (move)" : "")
        case .record(let record, _): String("\(record)".prefix { $0 != "(" })
        case .control(let verb, _): "\(verb)"
        }
    }

    private func randomLog(_ random: inout SeededGenerator) -> [UInt8] {
        let commands = ["SET a 1", "put b *2\r\n", "SELECT 2", "use 5", "MULTI", "EXEC", "PING", "SPUBLISH c m"]
        let parts = Self.records.map(\.bytes) + commands.map(Self.line)
        return (0..<12).flatMap { _ in parts[Int.random(in: parts.indices, using: &random)] }
    }

    private func cut(_ bytes: [UInt8], _ random: inout SeededGenerator) -> [[UInt8]] {
        var (pieces, rest) = ([[UInt8]](), bytes[...])
        let longest = [1, 7, 100][Int.random(in: 0..<3, using: &random)]
        while !rest.isEmpty {
            let piece = rest.prefix(Int.random(in: 0...longest, using: &random))
            pieces.append(Array(piece))
            rest = rest.dropFirst(piece.count)
        }
        return pieces
    }

    @Test func `knows each kind of record`() { #expect(decode(Self.records.map(\.bytes)) == Self.records.map(\.name)) }

    @Test func `follows SELECT, contexts, MULTI and moves`() {
        let log = ["DEL a", "multi", "PING apus-moved", "SELECT 2", "DEL b", "DEL c", "EXEC"].map(Self.line)

        #expect(
            decode(log + [Self.context, Self.line("DEL d")]) == [
                "DEL a in -1", "multi (open)", "move (open)", "select (open)", "DEL b in 2 (move) (open)",
                "DEL c in 2 (open)", "exec", "context", "DEL d in 3",
            ]
        )
    }

    @Test func `gives renamed commands their original names until the next mark`() {
        let log =
            [Self.renaming] + ["USE 4", "tell c m", "PUT a 1"].map(Self.line) + [Self.mark, Self.line("PUT a 2")]

        #expect(decode(log) == ["settings", "select", "set a 1 in 4", "mark", "PUT a 2 in 4"])
    }

    @Test(arguments: [
        "PING", "PING other", "REPLCONF GETACK *", "PUBLISH c m", "spublish c m", "CLUSTER SETSLOT 1 STABLE",
    ])
    func `skips a command that changes nothing`(text: String) { #expect(decode([Self.line(text)]).isEmpty) }

    @Test(arguments: ["SET a 1\r\n", "\0\0", "*0\r\n", "*-1\r\n", "*1\r\n$-1\r\n", "*1\r\n$3\r\nDEL\0\0"])
    func `refuses bytes that are no command`(text: String) { #expect(decode([Array(text.utf8)]) == ["no command"]) }

    @Test(arguments: ["SELECT", "SELECT x", "SELECT -1", "SELECT 2147483648"])
    func `refuses a SELECT without a database`(text: String) { #expect(decode([Self.line(text)]) == ["a bad SELECT"]) }

    @Test func `gives the same units for any cut into pieces`() {
        for seed in 0..<UInt64(100) {
            var random = SeededGenerator(seed: seed)
            let log = randomLog(&random)
            let whole = decode([log], withOffsets: true)

            #expect(!whole.isEmpty && !whole.contains("no command"), "seed \(seed)")
            #expect(decode(cut(log, &random), withOffsets: true) == whole, "seed \(seed)")
        }
    }

    @Test func `treats damaged bytes alike in any cut, and never traps`() {
        var damageCount = 0
        for seed in 0..<UInt64(400) {
            var random = SeededGenerator(seed: seed)
            var log = randomLog(&random)
            let place = Int.random(in: log.indices, using: &random)
            let byte = seed % 2 == 0 ? UInt8(ascii: "9") : UInt8.random(in: 0...255, using: &random)
            log[place...place] = Array(repeating: byte, count: Int(seed % 23))[...]
            let whole = decode([log], withOffsets: true)
            if whole.last == "no command" { damageCount += 1 }

            #expect(decode(cut(log, &random), withOffsets: true) == whole, "seed \(seed)")
        }
        #expect(damageCount > 100)
    }
}
