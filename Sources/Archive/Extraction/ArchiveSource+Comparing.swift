// Compares an archive with the nodes of a recovery: the ends of their logs, and their definitions.

package import ApusAdmin
internal import ApusArchive
package import ApusCluster
package import ApusCoordination
internal import ApusProtocol
internal import ApusTransactions

extension ArchiveSource {
    package func losses(on node: NodeID) throws -> [DataLoss] {
        let reader = try open(nil)
        let (start, breaks) = (try reader.logicalTime(of: wanted), reader.catalog.ownership.breaks)
        return breaks.filter { $0.time > start && $0.cause == .began(.empty) }.compactMap { loss in
            let slots = breaks.filter { $0.time > loss.time && $0.cause == .recovered }
                .reduce(loss.slots) { $0.subtracting($1.slots) }
            let wallTime = reader.catalog.wallTime(at: loss.time)
            return slots.isEmpty
                ? nil : DataLoss(of: slots, on: node, logicalTime: loss.time - 1, unixMilliseconds: wallTime)
        }
    }

    package func ranks() throws -> ShardCopy.Ranks {
        try open(nil).catalog.timelines.compactMapValues { timeline in
            timeline.notes.last { !$0.claim.isEmpty }.map { .init(epoch: $0.claim.epoch, startTime: $0.origin.time) }
        }
    }

    /// A log also grows by marks and heartbeats, which are no reason to give up a copy.
    package func hasChanges(in state: SourceState, after position: ShardCopy) throws -> Bool {
        var reader = try open(state.slots)
        guard let cut = try reader.resolvedCut(at: state.logicalTime),
            let legs = cut.parts.first(where: { !$0.slots.isEmpty })?.route.legs
        else { return false }
        guard
            let first = legs.firstIndex(where: {
                $0.timeline.id == position.timeline ?? $0.timeline.id && $0.offsets.contains(position.offset)
            })
        else { return true }
        var hasChanges = false
        for leg in legs[first...] {
            let start = max(position.offset, leg.offsets.lowerBound)
            try LogReader(archive: reader.archive, leg: leg).read(from: start, until: cut.time) { entry in
                if case .change = entry { hasChanges = true }
                if case .record(.decision) = entry { hasChanges = true }
            }
        }
        return hasChanges
    }

    /// The keys may be those of an earlier time. The users are the newest, so that no revoked password returns.
    package func definitions(of state: SourceState, isForeign: Bool) throws -> ClusterDefinitions? {
        var reader = try open(state.slots)
        let adoptions = try reader.archive.takeovers().names.filter { $0.timeline == 0 }
        let end = adoptions.first { $0.time > state.logicalTime }?.time
        guard isForeign || end != nil, let cut = try reader.resolvedCut(at: state.logicalTime) else { return nil }
        let ancestors = Set(cut.parts.flatMap(\.route.legs).map(\.timeline.id))
        let timelines = reader.catalog.timelines.values.filter { ancestors.contains($0.id) || $0.lastTime > cut.time }
        var (users, all) = ([UInt8]?.none, [Definitions]())
        for timeline in timelines.sorted(by: { ($0.lastTime, $0.id) > ($1.lastTime, $1.id) }) {
            var names = timeline.definitions
            // A note tells of the newest object, so that its loss gives a warning.
            if let note = timeline.notes.last, note.definitionsTime > names.last?.time ?? 0 {
                names.append(ObjectName(.definitions, of: timeline.id, at: note.definitionsTime))
            }
            guard let definitions = try reader.archive.newestDefinitions(among: names, reporter) else { continue }
            all.append(definitions)
            // A later cluster that has adopted the archive too early has only the users of its files.
            if users == nil, timeline.lastTime <= end ?? .max { users = definitions.users }
        }
        return try ClusterDefinitions(users: users, SharedTable(merging: all), placement(at: cut, in: reader.archive))
    }

    private func placement(at cut: Cut, in archive: Archive) throws -> Placement? {
        var newest: PlacementRule?
        for leg in cut.parts.compactMap(\.route.legs.last) {
            let log = LogReader(archive: archive, leg: leg)
            try log.read(from: log.offset(before: cut.time) ?? leg.offsets.lowerBound, until: cut.time) { entry in
                if case .placement(let rule) = entry { newest = max(newest ?? rule, rule) }
            }
        }
        return newest?.placement
    }
}
