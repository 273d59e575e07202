// Turns the objects of a timeline back into the entries of its log.

internal import ApusArchive
internal import ApusEngine
internal import ApusLogFormat
internal import ApusProtocol
internal import ApusTransactions

struct LogReader {
    enum Entry {
        /// The following entries have this logical time.
        case time(Int64)
        /// The following entries were written with these settings.
        case settings(ReplaySettings)
        /// The records of a MULTI come directly before its EXEC.
        case record(Record)
        /// The primary has a change from here on that its log lacks.
        case unloggedChange
        /// Whether the shard is a standby in the middle of a copy from here on.
        case partialCopy(Bool)
        /// The rule that holds from here on. Each mark repeats it.
        case placement(PlacementRule)
        /// The change is valid only during the visit.
        case change(LogChange)
        /// SELECT, MULTI, EXEC, or the PING with a rule of placement. A replay runs it, too. Its arguments are valid during the visit.
        case control(LogVerb, Arguments)
    }

    let archive: Archive
    let leg: ReplayRoute.Leg
    /// The settings for a log that does not name its own, such as a log of 1.2.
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
    ///
    /// - Parameter database: the database that the log has selected at the start, if that is known.
    /// - Returns: the database that the log has selected at the end.
    @discardableResult
    func read(
        from start: Int64,
        until end: Int64,
        database: Int? = nil,
        onObject: (_ byteCount: Int) -> Void = { _ in },
        _ visit: (Entry) throws -> Void
    ) throws -> Int? {
        let decoder = LogDecoder(at: start, database: database, assuming: assumedSettings)
        // The records of a MULTI count only with its EXEC.
        var held: [Record] = []
        // A mark resets the settings, but their record usually follows it.
        var (visited, mayDiffer) = (ReplaySettings?.none, true)
        func visitAfterSettings(_ entry: Entry) throws {
            if exchange(&mayDiffer, with: false), exchange(&visited, with: decoder.settings) != decoder.settings {
                try visit(.settings(decoder.settings))
            }
            try visit(entry)
        }
        try archive.fetch(names(from: start, until: end)) { name, content in
            let range = name.range ?? 0..<0
            let part = decoder.endOffset..<min(range.upperBound, leg.offsets.upperBound)
            try content.get().withBytes {
                decoder.append($0[Int(part.lowerBound - range.lowerBound)..<Int(part.upperBound - range.lowerBound)])
            }
            onObject(range.count)
            while let unit = try next(of: decoder, in: name) {
                switch unit {
                case .change(let change): try visitAfterSettings(.change(change))
                case .control(let verb, let words):
                    if verb == .exec { for record in held { try visitAfterSettings(.record(record)) } }
                    if verb != .select { held = [] }
                    try visitAfterSettings(.control(verb, words))
                case .record(.mark(let mark), _):
                    guard mark.time <= end else { return false }
                    try visit(.time(mark.time))
                    mayDiffer = true
                case .record(.settings, _): mayDiffer = true
                case .record(.unloggedChange, _): try visit(.unloggedChange)
                case .record(.context(let context), _): try visit(.placement(context.placement))
                case .record(.placement(let rule), let words):
                    try visit(.placement(rule))
                    try visit(.control(.ping, words))
                case .record(.standby(let record), _) where record.role != .joining:
                    try visit(.partialCopy(record.role == .copying))
                case .record(.transaction(let record), _):
                    if decoder.isInMulti { held.append(record) } else { try visitAfterSettings(.record(record)) }
                case .record(.unreadable(.transaction), _): throw ArchiveError(unreadableTransactionIn: name)
                case .record: break
                }
            }
            return true
        }
        return decoder.database
    }

    private func next(of decoder: LogDecoder, in name: ObjectName) throws -> LogUnit? {
        do { return try decoder.next() } catch {
            throw ArchiveError(
                "The object \(name) is damaged: the log has \(error.finding) near the offset \(decoder.offset).",
                badObject: "\(name)"
            )
        }
    }
}

extension ArchiveError {
    init(unreadableTransactionIn name: ObjectName) {
        self.init("The object \(name) has a transaction that this version of Apus cannot read.")
    }
}
