// Finds the keys that clients have changed on the target of a move key by key, just before a cut.

internal import ApusCluster
internal import ApusCommands
internal import ApusEngine
internal import ApusLogFormat
internal import ApusProtocol

/// A key that both ends of a move have counts on the source, because the target may have a stale copy from a MIGRATE
/// that has timed out. These keys are the exception: they have left the source, whose clock is slightly ahead.
struct ImportedWrites: Sendable {
    private let slots: SlotSet
    private let startTime: Int64
    private var keys: Set<KeyName> = []
    private var time: Int64 = 0

    /// - Parameter slots: the slots that the shard imports.
    init(in slots: SlotSet, since startTime: Int64) { (self.slots, self.startTime) = (slots, startTime) }

    mutating func follow(_ entry: LogReader.Entry, _ table: CommandTable) {
        switch entry {
        case .time(let marked): time = marked
        case .change(let change) where !change.isMove && time >= startTime:
            let words = change.words
            guard let command = table.command(recordedAs: words), command.arity.allows(words.count) else { return }
            command.forEachKey(in: words, selected: change.database ?? 0, databaseCount: Int(Int32.max)) {
                keys.insert(KeyName(words[$0].array, in: $1))
            }
        default: break
        }
    }

    func contains(_ key: Bytes, in database: Int, slot: Int) -> Bool {
        slots.contains(slot) && keys.contains(KeyName(key.array, in: database))
    }
}
