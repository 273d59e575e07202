// What a source tells a target of Apus besides the keys and the steps of a migration.
//
// Each note is a form of CLUSTER SYNCSLOTS CAPA, because targets of all versions ignore the forms that they do not know.

internal import ApusCommands
internal import ApusPersistence
internal import ApusProtocol

enum SourceNote {
    /// `KEY key name number …`, as `SlotEncoder` writes it.
    case key([UInt8], KeyNote)

    /// Reads a whole CLUSTER SYNCSLOTS CAPA. Returns nil for a note that this version does not know.
    init?(_ words: Arguments) {
        guard words.count >= 5 else { return nil }
        if words[3].isWord("KEY"), words.count >= 6 {
            let numbers = (6..<words.count).map { parseInteger(words[$0]) ?? -1 }
            guard let note = KeyNote(name: words[5].text, numbers: numbers) else { return nil }
            self = .key(words[4].array, note)
        } else {
            return nil
        }
    }
}
