// Watches a running import, verifies the copy when the source rests, and says when clients can switch.

internal import ApusCluster
internal import ApusProtocol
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
    let verifies: Bool
    let reporter: any Reporter
    var targetWatch: TargetWatch

    mutating func run(untilIdle: Bool) throws {
        var (phase, writeCount, quietTurnCount) = (Phase.copying, 0, 0)
        // The owners whose keys were verified.
        var verified: Survey?
        while true {
            let offsets = try source.offsets()
            usleep(Self.turnMicroseconds)
            let states = try followers.map { try $0.state() }
            try source.requireSameSlots()
            let survey = try targetWatch.requireNoLoss()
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
                reporter.note("The source gets no writes, and the cluster has all its data. Clients can switch now.")
                if untilIdle { return }
                reporter.expect(.finished("The import has ended. The cluster has all data of the source."))
                reporter.note("Press Ctrl-C before they write to the cluster.")
                phase = .idle
            case .idle where hasWritten || verified?.hasSamePrimaries(as: survey) != true:
                reporter.expect(Self.unfinished)
                reporter.note(
                    (hasWritten ? "The source gets writes again." : "A primary of the cluster has changed.")
                        + " Do not switch yet."
                )
                phase = .following
            default: break
            }
            if phase == .copying || phase == .following {
                reporter.update(Progress(title: "Following", done: writeCount, total: nil, unit: "writes"))
            }
        }
    }

    /// Compares a new snapshot of the source with the cluster, and has the keys that differ copied again.
    ///
    /// - Returns: the state of the cluster before the comparison; nil if clients of the source have written meanwhile.
    private mutating func verify(writeCount: Int) throws -> Survey? {
        let survey = try targetWatch.settle()
        guard verifies else {
            guard !targetWatch.hasSeenFailover else {
                throw AdminError("A primary of the cluster was replaced meanwhile, so copied keys may be lost.")
            }
            return survey
        }
        let tally = Tally(title: "Verifying", total: nil, unit: "bytes", reporter)
        let result: Comparison.Result
        do {
            result = try Comparison.run(source.shards, with: target.cluster, repairing: false) { [followers] in
                tally.add($0)
                guard try followers.reduce(0, { $0 + (try $1.state().writeCount) }) == writeCount else {
                    throw SourceHasChanged()
                }
            }
        } catch is SourceHasChanged {
            return nil
        }
        try target.requireLibraries(result.libraries, in: survey)
        if targetWatch.hasSeenFailover { try requireNoLostDeletion() }
        for follower in followers { follower.distrust(result.differing) }
        reporter.note(
            "Compared \(counted(result.keyCount, "key")) with the source."
                + (result.differing.isEmpty ? "" : " Copying again: \(result.differenceText).")
        )
        return survey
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
        let left = zip(surplus, replies).filter { $1[0].integer == 1 }.map(\.0)
        guard let example = left.first else { return }
        throw AdminError(
            "After a failover, the cluster has \(counted(left.count, "key")) that the source lacks, for example \(example)."
        )
    }
}
