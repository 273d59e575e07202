// Fences the writers that no vote has replaced: a former primary outside a cluster, or a whole former cluster.
//
// A takeover has a logical time, and names a timeline, which counts only from then on. All other timelines that have
// begun earlier end there, whatever their primaries upload later. A takeover that names no timeline is an *adoption*:
// the archive has another owner, whose primaries each add a takeover of the same time.

package struct Takeovers: Equatable, Sendable {
    /// The oldest first.
    package private(set) var names: [ObjectName]

    package init(_ names: [ObjectName] = []) { self.names = names }

    package var lastTime: Int64 { names.last?.time ?? 0 }
    package var lastAdoption: ObjectName? { names.last { $0.timeline == 0 } }

    package mutating func add(_ name: ObjectName) {
        assert(name.kind == .takeover && name.time >= lastTime, "takeovers ascend")
        names.append(name)
    }

    /// Returns nil if the timeline has taken nothing over.
    package func start(of timeline: TimelineID) -> Int64? { names.first { $0.timeline == timeline }?.time }

    /// Returns nil if the timeline is not fenced.
    package func end(of timeline: TimelineID, _ origin: TimelineOrigin) -> Int64? {
        let start = max(origin.time, start(of: timeline) ?? 0)
        return names.first { $0.time > start && $0.timeline != timeline }?.time
    }
}
