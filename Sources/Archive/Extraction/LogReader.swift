// Turns the objects of a timeline back into the entries of its log.

internal import ApusArchive
internal import ApusCommands
internal import ApusEngine
internal import ApusPersistence
internal import ApusProtocol
internal import ApusStorage
internal import ApusTransactions

struct LogReader {
    enum Entry {
        /// The following entries have this logical time.
        case time(Int64)
        /// The following entries were written with these settings.
        case settings(ReplaySettings)
        /// Those of a MULTI come directly before its EXEC.
        case record(Record)
        /// The primary has a change from here on that its log lacks.
        case unloggedChange
        /// Whether the shard is a standby in the middle of a copy from here on.
        case partialCopy(Bool)
        /// The next change only moves a key within the cluster.
        case move
        /// A change, SELECT, MULTI or EXEC, under its original name. It is valid during the visit.
        case command(Arguments)
    }

    let archive: Archive
    let leg: ReplayRoute.Leg
    /// Those of a log that names none, as that of 1.2.
    var assumedSettings = ReplaySettings()

    /// The objects that can have entries from an offset on, and up to a time.
    func names(from start: Int64, until end: Int64) -> [ObjectName] {
        var (offset, names) = (start, [ObjectName]())
        for segment in leg.run.segments where segment.range.upperBound > offset && offset < leg.offsets.upperBound {
            names.append(leg.timeline.name(of: segment))
            offset = segment.range.upperBound
            if segment.time > end { break }
        }
        return names
    }

    /// Returns the offset of a mark shortly before a time; nil if the leg has none.
    func offset(before time: Int64) throws -> Int64? {
        try firstMark(in: leg.run.segments.filter { $0.time < time }.reversed())
    }

    /// A run may begin within a command.
    func offsetOfFirstMark() throws -> Int64? { try firstMark(in: leg.run.segments) }

    private func firstMark(in segments: [ArchivedTimeline.Segment]) throws -> Int64? {
        for segment in segments where segment.range.overlaps(leg.offsets) {
            let mark = try archive.read(leg.timeline.name(of: segment)).withBytes { bytes in
                Mark.all(in: bytes, at: segment.range.lowerBound).first { leg.offsets.contains($0.offset) }
            }
            if let mark { return mark.offset }
        }
        return nil
    }

    /// Visits the entries from the start of a command up to the first mark after a time.
    func read(
        from start: Int64,
        until end: Int64,
        onObject: (_ byteCount: Int) -> Void = { _ in },
        _ visit: (Entry) throws -> Void
    ) throws {
        let reader = AOFReader()
        // The records of a MULTI count only with its EXEC.
        var (offset, held) = (start, [Record]?.none)
        // A mark resets the settings, but their record usually follows it.
        var (settings, visited, mayDiffer) = (assumedSettings, ReplaySettings?.none, true)
        func visitSettings() throws {
            mayDiffer = false
            if exchange(&visited, with: settings) != settings { try visit(.settings(settings)) }
        }
        func take(_ words: Arguments) throws {
            if mayDiffer { try visitSettings() }
            if words.count == 1, words[0].isWord("MULTI") { held = [] }
            if words.count == 1, words[0].isWord("EXEC") {
                for record in held.take() ?? [] { try visit(.record(record)) }
            }
            if !Self.changesNothing(words[0]) { try visit(.command(words)) }
        }
        try archive.fetch(names(from: start, until: end)) { name, content in
            let range = name.range ?? 0..<0
            let part = offset..<min(range.upperBound, leg.offsets.upperBound)
            try content.get().withBytes {
                reader.append($0[Int(part.lowerBound - range.lowerBound)..<Int(part.upperBound - range.lowerBound)])
            }
            offset = part.upperBound
            onObject(range.count)
            while let words = try next(of: reader, in: name) {
                guard words.count == 2, words[0].isWord("PING") else {
                    if let original = settings.original(of: words) {
                        try withExtendedLifetime(original) { try take(original.arguments) }
                    } else {
                        try take(words)
                    }
                    continue
                }
                if let mark = Mark(words[1]) {
                    guard mark.time <= end else { return false }
                    try visit(.time(mark.time))
                    (settings, mayDiffer) = (assumedSettings, true)
                } else if let named = ReplaySettings(record: words[1]) {
                    (settings, mayDiffer) = (named, true)
                } else if UnloggedChanges.isRecord(words[1]) {
                    try visit(.unloggedChange)
                } else if words[1].begins(with: Call.moveRecord) {
                    try visit(.move)
                } else if PlacementRule(record: words[1]) != nil {
                    try visit(.command(words))
                } else if let record = try? StandbyRecord(words[1]), record.role != .joining {
                    try visit(.partialCopy(record.role == .copying))
                } else if let record = try Record(words[1], in: name) {
                    if mayDiffer { try visitSettings() }
                    if held == nil { try visit(.record(record)) } else { held?.append(record) }
                }
            }
            return true
        }
    }

    private func next(of reader: AOFReader, in name: ObjectName) throws -> Arguments? {
        do {
            while let item = try reader.next() { if case .command(let words) = item, words.count > 0 { return words } }
            return nil
        } catch {
            throw ArchiveError("The object \(name) is damaged: \(error).", badObject: "\(name)")
        }
    }

    private static func changesNothing(_ name: Bytes) -> Bool {
        name.isWord("PING") || name.isWord("REPLCONF") || name.isWord("CLUSTER") || name.isWord("PUBLISH")
            || name.isWord("SPUBLISH")
    }
}

extension Record {
    init?(_ bytes: Bytes, in name: ObjectName) throws {
        do {
            guard let record = try Record(bytes) else { return nil }
            self = record
        } catch {
            throw ArchiveError("The object \(name) has a transaction that this version of Apus cannot read.")
        }
    }
}
