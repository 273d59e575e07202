// Writes the steps of a feed as lines of JSON, or as commands for `redis-cli --pipe`.

internal import ApusArchive
internal import ApusCluster
internal import ApusCommands
internal import ApusEngine
internal import ApusProtocol
internal import ApusStorage
internal import FoundationEssentials

package struct FeedPrinter {
    package enum Format: String, CaseIterable, Sendable { case json, resp }

    /// Removes the keys of some slots from any server. Its arguments are the database or −1, the bitmap of the slots,
    /// and pairs of a single-shard database and its slot.
    private static let flushScript = """
        local fixed = {}
        for i = 3, #ARGV, 2 do fixed[tonumber(ARGV[i])] = tonumber(ARGV[i + 1]) end
        local function slot(key)
          local tag, crc = key:match('^[^{]*{([^}]+)}') or key, 0
          for i = 1, #tag do
            crc = bit.bxor(crc, tag:byte(i) * 256)
            for _ = 1, 8 do crc = crc >= 0x8000 and bit.bxor(crc * 2, 0x11021) or crc * 2 end
          end
          return crc % 16384
        end
        local only = tonumber(ARGV[1])
        for db = math.max(only, 0), only < 0 and math.huge or only do
          if redis.pcall('SELECT', db).err then break end
          for _, key in ipairs(redis.call('KEYS', '*')) do
            local s = fixed[db] or slot(key)
            if bit.band(ARGV[2]:byte(math.floor(s / 8) + 1), 2 ^ (s % 8)) > 0 then redis.call('DEL', key) end
          end
        end
        """

    private let format: Format
    private let patterns: [[UInt8]]
    private var output: [UInt8] = []
    private var database: Int?

    /// - Parameter patterns: only flushes and the changes of matching keys are written; none for all changes.
    package init(_ format: Format, matching patterns: [[UInt8]]) { (self.format, self.patterns) = (format, patterns) }

    package var byteCount: Int { output.count }
    package mutating func takeOutput() -> [UInt8] { exchange(&output, with: []) }

    /// Returns whether the step has added anything.
    package mutating func add(_ step: FeedStep) throws -> Bool {
        let start = output.count
        for rollback in step.rollbacks {
            let time = ArchiveTime.logical(rollback.time)
            guard format == .json else {
                throw FeedBreak(
                    kind: .unloggedChange,
                    time: rollback.time,
                    description:
                        "A failover has taken back changes of the slots \(rollback.slots) that were printed, and commands cannot undo them."
                )
            }
            write(
                #"{"type":"rollback","time":\#(step.wallTime),"slots":\#(Self.json(rollback.slots)),"failover":"\#(time)"}\#n"#
            )
        }
        for entry in step.entries {
            let changes = patterns.isEmpty ? entry.changes : entry.changes.compactMap(selection)
            if format == .resp {
                write(commands: changes, step.cursor.placement.placement)
                continue
            }
            for (index, change) in changes.enumerated() {
                let mark =
                    entry.changes.count > 1
                    ? #","transaction":{"id":"\#(entry.id)","index":\#(index),"count":\#(changes.count)}"# : ""
                write(line: change, at: step.wallTime, adding: mark)
            }
        }
        return output.count > start
    }

    package mutating func addCursor(of step: FeedStep) {
        if format == .json { write(#"{"type":"cursor","time":\#(step.wallTime),"cursor":"\#(step.cursor)"}\#n"#) }
    }

    /// A command such as MSET or DEL loses its other keys. Any other stays whole.
    private func selection(of change: FeedChange) -> FeedChange? {
        let (command, words) = (change.command, change.words.arguments)
        let positions = command.allKeyPositions(in: words)
        let chosen = positions.indices.filter { index in
            patterns.contains { $0.withBytes { globMatches($0, words[positions[index]]) } }
        }
        guard !chosen.isEmpty else {
            return change.isFlush || command.traits.contains(.namesOnlyDatabases) ? change : nil
        }
        guard chosen.count < positions.count, command.merge(for: words) != nil, let layout = KeyLayout(command, words)
        else { return change }
        return FeedChange(
            database: change.database,
            command: command,
            words: layout.words(change.words, keys: chosen),
            slot: change.slot
        )
    }

    private mutating func write(_ text: String) { output += text.utf8 }

    // MARK: JSON

    private mutating func write(line change: FeedChange, at time: Int64, adding fields: String) {
        let words = change.words.arguments
        write(#"{"type":"change","time":\#(time),"database":\#(change.database),"keys":"#)
        write(list: change.command.allKeyPositions(in: words).map { words[$0].array })
        write(#","command":"#)
        write(list: [Array(words[0].text.uppercased().utf8)] + words.from(1).arrays)
        if let slots = change.flushedSlots { write(#","slots":\#(Self.json(slots))"#) }
        write(fields + "}\n")
    }

    private static func json(_ slots: SlotSet) -> String {
        "[" + slots.ranges.map { "[\($0.lowerBound),\($0.upperBound - 1)]" }.joined(separator: ",") + "]"
    }

    private mutating func write(list words: [[UInt8]]) {
        write("[")
        for (index, word) in words.enumerated() {
            if index > 0 { write(",") }
            guard let text = String(validating: word, as: UTF8.self) else {
                write(#"{"base64":"\#(Data(word).base64EncodedString())"}"#)
                continue
            }
            write("\"")
            for scalar in text.unicodeScalars {
                switch scalar.value {
                case 0x22, 0x5C: output += [0x5C, UInt8(scalar.value)]
                case 0x20..<0x7F: output.append(UInt8(scalar.value))
                // Terminals obey control characters, and some readers end a line at the last two.
                case ..<0xA0, 0x2028, 0x2029: write("\\u" + String(0x10000 + scalar.value, radix: 16).dropFirst())
                default: output += scalar.utf8
                }
            }
            write("\"")
        }
        write("]")
    }

    // MARK: RESP

    private mutating func write(commands changes: [FeedChange], _ placement: Placement) {
        if changes.count > 1 { write(command: ["MULTI"]) }
        for change in changes {
            if exchange(&database, with: change.database) != change.database {
                write(command: ["SELECT", "\(change.database)"])
            }
            guard let slots = change.flushedSlots else {
                write(command: [], change.words.arguments.arrays)
                continue
            }
            var bitmap: [UInt8] = []
            slots.appendBitmap(to: &bitmap)
            let fixed = placement.databases.numbers.flatMap { [$0, placement.slot(ofDatabase: $0) ?? 0] }.map {
                Array("\($0)".utf8)
            }
            write(
                command: ["EVAL", Self.flushScript, "0", "\(change.command.coversDatabase ? change.database : -1)"],
                [bitmap] + fixed
            )
        }
        if changes.count > 1 { write(command: ["EXEC"]) }
    }

    private mutating func write(command texts: [String], _ words: [[UInt8]] = []) {
        output += ChangeGroup.command(texts.map { Array($0.utf8) } + words)
    }
}
