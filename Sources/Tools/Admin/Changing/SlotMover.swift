// Moves slots in batches, atomically where both nodes can. The owners are looked up again before each batch.

internal import ApusCluster
internal import ApusCoordination
internal import ApusLink
internal import ApusProtocol

struct SlotMover {
    private let cluster: RemoteCluster
    private let reporter: any Reporter
    private let total: Int
    private var done = 0
    /// Set when nodes cannot log in to each other, which only atomic migration needs.
    private var movesKeyByKey = false

    /// A batch is the work that a failure repeats, and the step in which the progress is shown.
    private static let batchLimits = (slots: 1024, keys: 100_000)
    private static let wordsOfRefusedLogins: [Substring] = ["NOAUTH", "WRONGPASS", "NOPERM", "AUTH", "AUTHENTICATION"]

    init(_ cluster: RemoteCluster, slotCount: Int, _ reporter: any Reporter) {
        (self.cluster, self.reporter, total) = (cluster, reporter, slotCount)
    }

    mutating func move(_ slots: SlotSet, to id: NodeID) throws {
        let doneBefore = done
        var (failureCount, hasLibraries) = (0, false)
        while true {
            let survey = try cluster.survey()
            guard let target = survey[id], target.isPrimary else {
                throw AdminError("\(survey.name(of: id)) is no primary any more. Run the command again.")
            }
            let left = slots.subtracting(target.line.slots)
            advance(to: doneBefore + slots.count - left.count)
            if left.isEmpty { return }
            guard let source = survey.owners.first(where: { $0.line.slots.overlaps(left) }) else {
                throw AdminError("No node owns \(left.summary). `apus cluster check` names the remedy.")
            }
            if !exchange(&hasLibraries, with: true) { try copyLibraries(from: source, to: target) }
            let keysPerSlot = max(1, source.info.keyCount / source.line.slots.count)
            let count = max(1, min(Self.batchLimits.slots, Self.batchLimits.keys / keysPerSlot))
            let batch = SlotSet(source.line.slots.intersection(left).prefix(count))
            guard let failure = try move(batch, from: source, to: target, survey) else { continue }
            failureCount += 1
            if failure.uppercased().split(whereSeparator: { !$0.isLetter }).contains(
                where: Self.wordsOfRefusedLogins.contains
            ) {
                reporter.note(
                    "\(source.address) cannot log in to \(target.address) (see `masterauth`), so the slots move key by key."
                )
                movesKeyByKey = true
            } else if failureCount == 3 {
                throw AdminError("The slots have stayed on \(source.address), which says: \(failure)")
            }
        }
    }

    /// Gives the target the libraries that it lacks, so that FCALL works in the slots that it gets.
    private func copyLibraries(from source: Survey.Node, to target: Survey.Node) throws {
        func libraries(of node: Survey.Node) throws -> [String: [UInt8]] {
            let connection = try cluster.connection(to: node)
            let reply = try connection.pipeline([RemoteLibraries.request])[0]
            guard reply.errorKind != .unknownCommand else { return [:] }
            return RemoteLibraries.sources(in: try connection.checked(reply, of: RemoteLibraries.request))
        }
        do {
            let (wanted, present) = (try libraries(of: source), try libraries(of: target))
            for (name, code) in wanted.sorted(by: { $0.key < $1.key }) where present[name] == nil {
                try cluster.connection(to: target).call("FUNCTION", "LOAD", code)
                reporter.note("Copied the function library \(name) to \(target.address).")
            }
        } catch let error as AdminError where error.cause == .access {
            reporter.note("No function library is copied to \(target.address). \(error)")
        }
    }

    /// Returns the reason if an atomic migration has failed.
    private mutating func move(_ batch: SlotSet, from source: Survey.Node, to target: Survey.Node, _ survey: Survey)
        throws -> String?
    {
        let atomic = movesKeyByKey ? nil : try AtomicMover(cluster, source, to: target)
        if atomic == nil || target.info["apus_version"].isEmpty {
            try RoomCheck(cluster).require(batch, of: source, fitOn: target)
        }
        if let atomic { return try atomic.move(batch, to: target) }
        let mover = KeyMover(cluster, survey)
        for slot in batch {
            try mover.close(OpenSlot(slot: slot, owner: source.id, heir: target.id, marked: []))
            advance(to: done + 1)
        }
        return nil
    }

    private mutating func advance(to count: Int) {
        done = count
        reporter.update(Progress(title: "Moving slots", done: done, total: total, unit: "slots"))
    }
}
