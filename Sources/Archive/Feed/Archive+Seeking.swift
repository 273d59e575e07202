// Finds the places in the logs at which a feed begins.

internal import ApusArchive
internal import ApusCluster
internal import ApusProtocol

extension Archive {
    /// Returns the cursor before the first changes after a cut.
    func cursor(after cut: Cut, in catalog: Catalog) throws -> FeedCursor {
        var cursor = FeedCursor(archiveID: id, time: cut.time)
        let holders = cut.parts.compactMap(\.route.legs.last).map { (id: $0.timeline.id, run: $0.run) }
        // A cut needs no shard that only begins or ends a move, but its later changes count.
        let replaced = catalog.timelines.values.compactMap(\.origin).filter { $0.time <= cut.time }.map(\.parent)
        let movers = catalog.timelines.values.filter { timeline in
            timeline.note(at: cut.time).map { !$0.claim.isEmpty && $0.claim.owned.isEmpty } == true
                && !(holders.map(\.id) + replaced).contains(timeline.id)
                && !holders.contains { $0.id == timeline.origin?.parent }
        }.compactMap { timeline in timeline.runs.first { $0.time > cut.time }.map { (id: timeline.id, run: $0) } }
        cursor.positions = try (holders + movers).map { id, run in
            guard run.time > cut.time else {
                return FeedCursor.Position(at: LogPoint(timeline: id, offset: run.offsets.upperBound))
            }
            let found = try search(id, during: cut.time + 1...run.time) { $0.time > cut.time }
            guard let offset = found.mark?.offset ?? found.end else {
                throw ArchiveError("The log after \(WallTime(catalog.wallTime(at: cut.time))) is gone.")
            }
            return FeedCursor.Position(at: LogPoint(timeline: id, offset: offset))
        }
        return cursor
    }

    /// Looks for a mark in the first objects of a timeline from a time on.
    ///
    /// - Parameter serial: objects before this note are skipped.
    /// - Returns: also the end of these objects; nil if there are none.
    func search(
        _ timeline: TimelineID,
        during times: ClosedRange<Int64>,
        serial: Int64 = 0,
        for isWanted: (Mark) -> Bool
    ) throws -> (mark: Mark?, end: Int64?) {
        var pieces: [(name: ObjectName, range: Range<Int64>)] = []
        try list("log", from: times.lowerBound) { name in
            // A mark may lie across two objects, which then have its time or the next one.
            guard name.time <= times.upperBound, pieces.last.map({ $0.name.time == pieces[0].name.time }) != false
            else { return false }
            if name.timeline == timeline, case .log(let range, serial..., _) = name.kind {
                pieces.append((name, range))
            }
            return true
        }
        guard let start = pieces.map(\.range.lowerBound).min() else { return (nil, nil) }
        var bytes: [UInt8] = []
        for (name, range) in pieces.sorted(by: { $0.range.lowerBound < $1.range.lowerBound })
        where range.contains(start + Int64(bytes.count)) {
            bytes += try read(name).array.dropFirst(Int(start - range.lowerBound) + bytes.count)
            if let mark = bytes.withBytes({ Mark.all(in: $0, at: start).first(where: isWanted) }) { return (mark, nil) }
        }
        return (nil, start + Int64(bytes.count))
    }

    /// Looks for the last mark before a point, in the objects from a time on.
    func lastMark(before point: LogPoint, since time: Int64) throws -> LogPoint? {
        var (names, endTime) = ([ObjectName](), Int64.max)
        // The names of one time are not listed in the order of their offsets.
        try list("log", from: time) { name in
            guard name.timeline == point.timeline, let range = name.range else { return name.time <= endTime }
            names.append(name)
            if range.upperBound >= point.offset { endTime = min(endTime, name.time) }
            return name.time <= endTime
        }
        var (tail, start) = ([UInt8](), point.offset)
        while let name = names.last(where: { $0.range?.contains(start - 1) == true }), let range = name.range {
            // A mark may lie across two objects.
            tail = Array(try read(name).array.prefix(Int(start - range.lowerBound)) + tail.prefix(1 << 20))
            start = range.lowerBound
            guard let mark = tail.withBytes({ Array(Mark.all(in: $0, at: start)).last }) else { continue }
            return LogPoint(timeline: point.timeline, offset: mark.offset)
        }
        return nil
    }

    /// Returns an offset from which the log has no change up to `point`. Only the last objects are searched, so the
    /// last change may end earlier.
    func endOfChanges(before point: LogPoint, on route: ReplayRoute, _ options: Feed.Options) throws -> Int64 {
        let tail = try bytes(before: point, on: route)
        let start = point.offset - Int64(tail.count)
        guard let mark = tail.withBytes({ Mark.all(in: $0, at: start).first { _ in true } }) else {
            return point.offset
        }
        let first = LogPoint(timeline: point.timeline, offset: mark.offset)
        let decoder = GroupDecoder(at: first, database: 0, options.table, assuming: options.assumedSettings)
        var end = first.offset
        let decoded: Void? = try? Array(tail.dropFirst(Int(first.offset - start))).withBytes { bytes in
            try decoder.decode(bytes) { item in
                switch item {
                case .mark, .context: break
                case .group, .placement, .forget, .unloggedChange: end = decoder.point.offset
                }
            }
        }
        // Bytes that cannot be decoded count as changes.
        return decoded != nil && decoder.point == point ? end : point.offset
    }

    /// Returns up to 64 KiB before a point in the last timeline of a route, from at most 32 objects.
    private func bytes(before point: LogPoint, on route: ReplayRoute) throws -> [UInt8] {
        guard let leg = route.legs.last else { return [] }
        // A route begins at its base, and marks may lie between the last change and that base.
        var names: [ObjectName] = []
        try list("log", from: max(0, route.base.time - 60_000)) { name in
            if name.timeline == point.timeline { names.append(name) }
            return name.time < route.base.time
        }
        names += leg.run.segments.map { leg.timeline.name(of: $0) }
        let byteLimit = 64 << 10
        var (tail, start) = ([UInt8](), point.offset)
        for _ in 0..<32 where tail.count < byteLimit {
            guard let name = names.last(where: { $0.range?.contains(start - 1) == true }), let range = name.range,
                let content = try find("\(name)"), content.byteCount == range.count
            else { break }
            let piece = content.array.prefix(Int(start - range.lowerBound)).suffix(byteLimit - tail.count)
            tail.insert(contentsOf: piece, at: 0)
            start -= Int64(piece.count)
        }
        return tail
    }

    /// Returns the database that a log of 1.2 has selected at a point. It selects one after each base.
    func database(at point: LogPoint, time: Int64, _ options: Feed.Options) throws -> Int {
        var (inventory, faults) = (try inventory() ?? Inventory(), [ArchiveError]())
        try inventory.listLog(of: self)
        try inventory.listRest(of: self, faults: &faults)
        guard let cut = try inventory.catalog().cut(at: time).flatMap(resolve) else {
            throw ArchiveError(
                "The snapshot before the cursor is gone, and a log of Apus 1.2 needs it.",
                badObject: "base"
            )
        }
        guard let leg = cut.parts.compactMap(\.route.legs.last).first(where: { $0.timeline.id == point.timeline })
        else { return 0 }
        let decoder = GroupDecoder(
            at: LogPoint(timeline: point.timeline, offset: leg.offsets.lowerBound),
            database: 0,
            options.table,
            assuming: options.assumedSettings
        )
        for segment in leg.run.segments
        where segment.range.contains(decoder.endOffset) && decoder.endOffset < point.offset {
            let (start, end) = (decoder.endOffset, min(segment.range.upperBound, point.offset))
            try read(leg.timeline.name(of: segment)).withBytes {
                try decoder.decode($0[Int(start - segment.range.lowerBound)..<Int(end - segment.range.lowerBound)]) {
                    _ in
                }
            }
        }
        return decoder.database ?? 0
    }
}
