// Watches a running import, verifies the copy when the source rests, and says when clients can switch.

internal import ApusCluster
internal import ApusLink
internal import Glibc

struct ImportWatch {
    private enum Phase { case copying, following, verified, idle }
    private struct SourceHasChanged: Error {}

    static let unfinished = Aftermath.unfinished(
        "The cluster may have only a part of the source's data, so keep the clients on the source. "
            + "Run the import again with --flush, or keys that the source has deleted meanwhile stay."
    )
    private static let (turnMicroseconds, idleTurnCount): (UInt32, Int) = (250_000, 8)

    let followers: [Follower]
    let source: ImportSource
    let target: CopyTarget
    /// The keys that the cluster had before.
    let present: Set<Key>
    /// Whether the source lets its user read single keys.
    let mayCopyAgain: Bool
    let reporter: any Reporter
    var targetWatch: TargetWatch
    /// The cluster at the last comparison of all keys; nil after a failover.
    var compared: Survey?

    private var reservation: String { target.options.allowsEvictions ? ", except for evicted keys" : "" }

    mutating func run(untilIdle: Bool) throws {
        var (phase, writeCount, quietTurnCount) = (Phase.copying, 0, 0)
        // The owners whose keys were verified.
        var verified: Survey?
        while true {
            // The offsets cover all that was written before the request.
            let isEnding = reporter.isEndRequested
            guard !isEnding || phase == .idle else {
                throw AdminError("Interrupted before the last changes were verified.")
            }
            let offsets = try source.offsets()
            usleep(Self.turnMicroseconds)
            let states = try followers.map { try $0.state() }
            try source.requireSameSlots()
            let survey = try targetWatch.requireNoLoss()
            if compared?.hasSamePrimaries(as: survey) == false { compared = nil }
            guard states.allSatisfy(\.hasSnapshot) else { continue }
            let hasCaughtUp = zip(states, offsets).allSatisfy { $0.offset >= $1 }
            let writesNow = states.reduce(0) { $0 + $1.writeCount }
            let hasWritten = exchange(&writeCount, with: writesNow) != writesNow
            let isQuiet = hasCaughtUp && survey.owners.allSatisfy(\.isUp) && states.allSatisfy(\.isExact) && !hasWritten
            quietTurnCount = isQuiet ? quietTurnCount + 1 : 0
            switch phase {
            case .copying where hasCaughtUp:
                phase = .following
                reporter.note(
                    "All keys are copied, and changes are followed. Stop the clients that write to the source when you are ready."
                )
            case .following where quietTurnCount >= Self.idleTurnCount:
                verified = try verify(writeCount: writeCount)
                phase = .verified
            case .verified where hasWritten || verified?.hasSamePrimaries(as: survey) != true: phase = .following
            case .verified where isQuiet:
                guard verified?.hasSamePrimaries(as: try targetWatch.settle()) == true else { continue }
                if case let extra = states.reduce(0, { $0 + $1.extraKeyCount }), extra > 0 {
                    reporter.note("The cluster also has \(counted(extra, "key")) that the source lacks.")
                }
                reporter.note(
                    "The source gets no writes, and the cluster has all its data\(reservation). Clients can switch now."
                )
                if untilIdle { return }
                reporter.expect(.awaitingEnd("The cluster may lack the last changes of the source."))
                reporter.note("Press Ctrl-C before they write to the cluster.")
                phase = .idle
            case .idle where hasWritten || verified?.hasSamePrimaries(as: survey) != true:
                reporter.expect(Self.unfinished)
                reporter.note(
                    (hasWritten ? "The source gets writes again." : "A primary of the cluster has changed.")
                        + " Do not switch yet."
                )
                phase = .following
            case .idle where isEnding && isQuiet:
                guard verified?.hasSamePrimaries(as: try targetWatch.settle()) == true else { continue }
                return reporter.note("The import has ended. The cluster has all data of the source\(reservation).")
            default: break
            }
            if phase == .copying || phase == .following {
                reporter.update(Progress(title: "Following", done: writeCount, total: nil, unit: "writes"))
            }
        }
    }

    /// Has the keys copied again that differ from the source, or may do so.
    ///
    /// - Returns: the state of the cluster before that; nil if it must be tried again.
    private mutating func verify(writeCount: Int) throws -> Survey? {
        let survey = try targetWatch.settle()
        guard target.verifies else {
            try requireNoFailover()
            return survey
        }
        let changed = followers.compactMap { $0.takeChangedKeys() }
        // A snapshot is a burden for the source, so one is enough for a source that rests now and then.
        if mayCopyAgain, changed.count == followers.count, compared?.hasSamePrimaries(as: survey) == true {
            for (follower, keys) in zip(followers, changed) { follower.distrust(Array(keys)) }
            let count = changed.reduce(0) { $0 + $1.count }
            reporter.note("Copying again: \(counted(count, "key")) that the source has changed since.")
            return survey
        }
        do { try compareAll(in: survey, writeCount: writeCount) } catch is SourceHasChanged { return nil }
        compared = survey
        return survey
    }

    /// Compares a new snapshot of the source with the cluster.
    private func compareAll(in survey: Survey, writeCount: Int) throws {
        let tally = ProgressCounter(title: "Verifying", total: nil, unit: "bytes", reporter)
        let result = try Comparison.run(source.shards, with: target.cluster, repairing: false) { [self] in
            tally.add($0)
            // A key that changes meanwhile differs from the snapshot.
            guard try mayCopyAgain || followers.reduce(0, { $0 + (try $1.state().writeCount) }) == writeCount else {
                throw SourceHasChanged()
            }
        }
        try target.requireLibraries(result.libraries, in: survey)
        if result.unreadableCount > 0 { try requireNoFailover() }
        if targetWatch.hasSeenFailover { try requireNoLostDeletion() }
        for follower in followers { follower.distrust(result.differing) }
        reporter.note(
            "Compared \(counted(result.keyCount, "key")) with the source.\(result.unreadableText)"
                + (result.differing.isEmpty ? "" : " Copying again: \(result.differenceText).")
        )
    }

    private func requireNoFailover() throws {
        guard targetWatch.hasSeenFailover else { return }
        throw AdminError("A primary of the cluster was replaced meanwhile, so copied keys may be lost.")
    }

    /// Such keys are not deleted, because a client of the cluster may have written them.
    private func requireNoLostDeletion() throws {
        var surplus: [Key] = []
        try target.cluster.forEachBatchOfKeys { surplus += try source.lacking($0.filter { !present.contains($0) }) }
        guard !surplus.isEmpty else { return }
        // The deletion of a key may have been on its way.
        sleep(1)
        let replies = try KeyWriter(entry: target.cluster.entry, target.cluster.access).read(surplus) {
            [["EXISTS", $0]]
        }
        let left = try source.lacking(zip(surplus, replies).filter { $1[0].integer == 1 }.map(\.0))
        guard let example = left.first else { return }
        throw AdminError(
            "After a failover, the cluster has \(counted(left.count, "key")) that the source lacks, for example \(example)."
        )
    }
}
