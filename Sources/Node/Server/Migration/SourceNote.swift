// The notes that a source sends to a target of Apus besides the keys and the steps of a migration.
//
// Each note is a form of CLUSTER SYNCSLOTS CAPA, because all targets ignore the forms that they do not know.

internal import ApusCommands
package import ApusPersistence
package import ApusProtocol
internal import ApusStorage

package enum SourceNote {
    /// `SIZE bytes`: the memory of the slots on the source. A source that sends this note also understands CLUSTER
    /// SYNCSLOTS FINISH, with which the target tells why it has ended the migration.
    case size(Int)
    /// `SHARE database bytes permanent-bytes`: the part of that size which is in a database. These notes precede SIZE.
    case share(DatabaseShare, database: Int)
    /// `SERVES 0|1`: whether the cluster state of the source is ok.
    case serves(Bool)
    /// `TIME milliseconds`: the `LogicalClock` of the source after its last change of the slots.
    case time(Int64)
    /// `LIBRARY source`: a library of functions, which the target loads if it lacks it.
    case library([UInt8])
    /// `FLUSHED database`: the commands before this note have removed all moving keys of the database.
    case flushed(Int)
    /// `KEY key name number …`, as `SlotEncoder` writes it.
    case key([UInt8], KeyNote)

    /// Reads a whole CLUSTER SYNCSLOTS CAPA. Returns nil for a note that this version does not know.
    package init?(_ words: Arguments) {
        guard words.count >= 5 else { return nil }
        if words[3].isWord("KEY"), words.count >= 6 {
            let numbers = (6..<words.count).map { parseInteger(words[$0]) ?? -1 }
            guard let note = KeyNote(name: words[5].text, numbers: numbers) else { return nil }
            self = .key(words[4].array, note)
        } else if words[3].isWord("SIZE"), let byteCount = parseInteger(words[4]), byteCount >= 0 {
            self = .size(Int(byteCount))
        } else if words[3].isWord("SHARE"), words.count >= 7 {
            let numbers = (4..<7).compactMap { parseInteger(words[$0]).map { Int($0) } }.filter((0..<1 << 50).contains)
            guard numbers.count == 3 else { return nil }
            self = .share(DatabaseShare(byteCount: numbers[1], permanentByteCount: numbers[2]), database: numbers[0])
        } else if words[3].isWord("SERVES") {
            self = .serves(words[4].isWord("1"))
        } else if words[3].isWord("TIME"), let time = parseInteger(words[4]) {
            self = .time(time)
        } else if words[3].isWord("FLUSHED"), let database = parseInteger(words[4]) {
            self = .flushed(Int(clamping: database))
        } else if words[3].isWord("LIBRARY") {
            self = .library(words[4].array)
        } else {
            return nil
        }
    }

    static func commands(shares: [Int: DatabaseShare]) -> [UInt8] {
        func word(_ number: Int) -> [UInt8] { Array("\(number)".utf8) }
        let notes = shares.sorted { $0.key < $1.key }.map {
            command("SHARE", word($0), word($1.byteCount), word($1.permanentByteCount))
        }
        return notes.joined() + command("SIZE", word(shares.values.reduce(0) { $0 + $1.byteCount }))
    }

    static func command(serves: Bool) -> [UInt8] { command("SERVES", Array((serves ? "1" : "0").utf8)) }
    static func command(time: Int64) -> [UInt8] { command("TIME", Array("\(time)".utf8)) }
    static func command(flushed database: Int) -> [UInt8] { command("FLUSHED", Array("\(database)".utf8)) }
    static func command(library: [UInt8]) -> [UInt8] { command("LIBRARY", library) }

    private static func command(_ name: String, _ values: [UInt8]...) -> [UInt8] {
        ChangeGroup.command(["CLUSTER", "SYNCSLOTS", "CAPA", name].map { Array($0.utf8) } + values)
    }
}
