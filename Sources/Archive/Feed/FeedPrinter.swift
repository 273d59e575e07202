// Writes the steps of a feed as lines of JSON, or as commands for `redis-cli --pipe`.

internal import ApusArchive
internal import ApusCluster
internal import ApusCommands
internal import ApusPersistence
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

    /// Set from a snapshot in RESP until its reader has caught up.
    package var postponement: Postponement?
    private let values = PortableValues()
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
                try write(commands: changes, step.cursor.placement.placement)
                continue
            }
            for (index, change) in changes.enumerated() {
                let mark =
                    entry.changes.count > 1
                    ? #","transaction":{"id":"\#(entry.id)","index":\#(index),"count":\#(changes.count)}"# : ""
                let (words, slots) = (
                    change.words.arguments, change.flushedSlots.map { #","slots":\#(Self.json($0))"# }
                )
                let keys = change.command.allKeyPositions(in: words).map { words[$0].array }
                write(
                    line: words.arrays,
                    keys: keys,
                    in: change.database,
                    at: step.wallTime,
                    adding: (slots ?? "") + mark
                )
            }
        }
        return output.count > start
    }

    package mutating func add(_ cursor: FeedCursor, at time: Int64) {
        if format == .json { write(#"{"type":"cursor","time":\#(time),"cursor":"\#(cursor)"}\#n"#) }
    }

    // MARK: A snapshot

    mutating func beginSnapshot(at time: Int64) {
        guard format == .json else { return postponement = Postponement(around: time, isInUse: false) }
        write(#"{"type":"snapshot","time":\#(time)}\#n"#)
    }

    mutating func add(_ key: RDBKey, at time: Int64) throws {
        let name = key.withName { $0.array }
        guard patterns.isEmpty || name.withBytes(matches) else { return }
        let commands = try DumpPayload.encode(key).withBytes { payload in
            try key.withName {
                try values.commands(storing: payload, as: $0, expiry: key.expiry, format == .json ? .readable : .exact)
            }
        }
        for words in commands + (key.isBlessed ? [Blessing.command(for: name)] : []) {
            write(ofSnapshot: words, keys: [name], in: key.database, at: time)
        }
    }

    mutating func add(definition words: [[UInt8]], at time: Int64) {
        if patterns.isEmpty { write(ofSnapshot: words, keys: [], in: 0, at: time) }
    }

    package mutating func endPostponement(isFinal: Bool) {
        guard let ended = postponement.take(), ended.isInUse, format == .resp else { return }
        write(command: ended.endingCommand(isFinal: isFinal))
    }

    private mutating func write(ofSnapshot words: [[UInt8]], keys: [[UInt8]], in database: Int, at time: Int64) {
        guard format == .json else { return write(change: words, in: database) }
        write(line: words, keys: keys, in: database, at: time, adding: #","snapshot":true"#)
    }

    // MARK: Choosing

    private func matches(_ key: Bytes) -> Bool { patterns.contains { $0.withBytes { globMatches($0, key) } } }

    /// A command such as MSET or DEL loses its other keys. Any other stays whole.
    private func selection(of change: FeedChange) -> FeedChange? {
        let (command, words) = (change.command, change.words.arguments)
        let positions = command.allKeyPositions(in: words)
        let chosen = positions.indices.filter { matches(words[positions[$0]]) }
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

    private mutating func write(
        line words: [[UInt8]],
        keys: [[UInt8]],
        in database: Int,
        at time: Int64,
        adding fields: String
    ) {
        write(#"{"type":"change","time":\#(time),"database":\#(database),"keys":"#)
        write(list: keys)
        write(#","command":"#)
        write(list: [Array(words[0].text.uppercased().utf8)] + words.dropFirst())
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

    private mutating func write(commands changes: [FeedChange], _ placement: Placement) throws {
        let commands = try changes.flatMap { change in
            try portableCommands(for: change, placement).map { (words: $0, database: change.database) }
        }
        if commands.count > 1 { write(command: ["MULTI"]) }
        for (words, database) in commands { write(change: words, in: database) }
        if commands.count > 1 { write(command: ["EXEC"]) }
    }

    private func portableCommands(for change: FeedChange, _ placement: Placement) throws -> [[[UInt8]]] {
        let words = change.words.arguments
        if let slots = change.flushedSlots {
            var bitmap: [UInt8] = []
            slots.appendBitmap(to: &bitmap)
            let fixed = placement.databases.numbers.flatMap { [$0, placement.slot(ofDatabase: $0) ?? 0] }
            let head = ["EVAL", Self.flushScript, "0", "\(change.command.coversDatabase ? change.database : -1)"]
            return [head.map { Array($0.utf8) } + [bitmap] + fixed.map { Array("\($0)".utf8) }]
        }
        if words.count == 6, words[0].isWord("RESTORE"), words[5].isWord("ABSTTL"), let time = parseInteger(words[2]) {
            return try values.commands(storing: words[3], as: words[1], expiry: time == 0 ? nil : time, .brief)
        }
        var plain = words.arrays
        if words.count > 2, words[0].isWord("FUNCTION"), words[1].isWord("RESTORE") {
            plain[2] = try values.libraries(in: words[2])
        }
        return [plain]
    }

    private mutating func write(change words: [[UInt8]], in number: Int) {
        if exchange(&database, with: number) != number { write(command: ["SELECT", "\(number)"]) }
        var words = words
        if let place = Postponement.placeOfExpiry(in: words), var time = Int64(words[place].text), time > 0 {
            // Redis refuses a later expiry of a field.
            if words[0].first == UInt8(ascii: "H") { time = min(time, RDBVersion.latestFieldExpiry) }
            words[place] = Array("\(postponement?.postponing(time) ?? time)".utf8)
        }
        write(command: [], words)
    }

    private mutating func write(command texts: [String], _ words: [[UInt8]] = []) {
        output += ChangeGroup.command(texts.map { Array($0.utf8) } + words)
    }
}
