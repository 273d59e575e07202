// Lists the objects of an archive by their logical times.

extension Archive {
    /// The folders from which the retention deletes objects. The folder of the log is the first.
    static let folders = ["log", "base", "notes", "definitions"]

    /// Visits the objects of a folder from a time on, until `visit` returns false.
    package func list(_ folder: String, from start: Int64 = 0, _ visit: (ObjectName) throws -> Bool) throws {
        try store.list(folder, after: start > 0 ? ObjectName.prefix(in: folder, at: start) : "") { text in
            // Some stores ignore the start.
            guard let name = ObjectName(text), name.time >= start else { return true }
            return try visit(name)
        }
    }

    /// Visits the objects of all timelines before a time.
    package func forEachObject(before end: Int64 = .max, _ visit: (ObjectName) throws -> Void) throws {
        for folder in Self.folders {
            try list(folder) { name in
                if name.time < end { try visit(name) }
                return name.time < end
            }
        }
    }

    package func takeovers() throws -> Takeovers {
        var names: [ObjectName] = []
        try list("takeovers") { name in
            names.append(name)
            return true
        }
        return Takeovers(names.sorted { $0.time < $1.time })
    }

    /// Returns some timelines of a catalog with the single objects that have their log of some times.
    package func log(of wanted: [ArchivedTimeline], during times: ClosedRange<Int64>) throws -> [ArchivedTimeline] {
        var timelines = Dictionary(wanted.map { ($0.id, ArchivedTimeline($0.id)) }) { $1 }
        // An object has the time of its end, so each timeline needs the first one after the times, too.
        var ends = Dictionary(wanted.map { ($0.id, $0.segments.last?.time ?? 0) }) { $1 }
        try list("log", from: times.lowerBound) { name in
            if let end = ends[name.timeline], name.time <= end {
                timelines[name.timeline]?.add(name)
                if name.time > times.upperBound { ends[name.timeline] = name.time }
            }
            return ends.values.contains { name.time <= $0 }
        }
        for timeline in wanted { timelines[timeline.id]?.notes = timeline.notes }
        for id in timelines.keys { timelines[id]?.complete() }
        return timelines.values.sorted { $0.id < $1.id }
    }

    /// Returns a cut of an inventory with the objects of its log; nil if the store lacks some of them by now.
    package func resolve(_ cut: Cut) throws -> Cut? {
        // A piece that a former replica has uploaded can have an earlier time than the primary's piece before it.
        try resolve(cut, listingUntil: cut.time + 60_000) ?? resolve(cut, listingUntil: .max)
    }

    private func resolve(_ cut: Cut, listingUntil end: Int64) throws -> Cut? {
        let start = cut.parts.map(\.route.base.time).reduce(cut.time, min)
        let timelines = try log(of: cut.parts.flatMap(\.route.legs).map(\.timeline), during: start...end)
        var resolved = cut
        for (index, part) in cut.parts.enumerated() {
            for (place, leg) in part.route.legs.enumerated() {
                let runs = timelines.first { $0.id == leg.timeline.id }?.runs
                let (first, last) = (leg.offsets.lowerBound, leg.offsets.upperBound)
                let run =
                    runs?.first { $0.offsets.contains(first) } ?? .init(offsets: first...first, time: 0, segments: [])
                guard run.time > cut.time || run.offsets.contains(last) else { return nil }
                resolved.parts[index].route.legs[place].run = run
            }
        }
        return resolved
    }
}
