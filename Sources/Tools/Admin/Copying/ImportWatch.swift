// Watches a running import, verifies the copy when the source rests, and says when clients can switch.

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

    let followers: [ImportReplica]
    let source: ImportSource
    let target: CopyTarget
    /// The keys that the cluster had before.
    let present: Set<Key>
    /// Whether the source lets its user read single keys.
    let mayCopyAgain: Bool
    let copiesUsers: Bool
    let reporter: any Reporter
    var targetWatch: TargetWatch
    /// The cluster at the last comparison of all keys; nil after a failover.
    var compared: Survey?
    /// The series of compaction rules. Their destinations change without a command that names them.
    var ruleKeys: Set<Key>
    /// The changes of definitions before the last snapshot that was compared.
    var definitionChangeCount = 0
    /// The keys that are being copied again, and must be compared afterwards.
    var recopied: [Key] = []
    /// The number of times in a row that such keys have differed.
    var failedRepairCount = 0

    private var reservation: String { target.mayLoseKeys ? ", except for evicted keys" : "" }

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
            let states = try followerStates()
            try source.requireSameSlots()
            let survey = try targetWatch.requireNoLoss()
            if compared?.hasSamePrimaries(as: survey) == false { compared = nil }
            guard states.allSatisfy(\.hasSnapshot) else { continue }
            let hasCaughtUp = zip(states, offsets).allSatisfy { $0.offset >= $1 }
            let writesNow = states.total(\.writeCount)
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
            case .verified where isQuiet && !recopied.isEmpty: try compareRecopied()
            case .verified where isQuiet:
                guard verified?.hasSamePrimaries(as: try targetWatch.settle()) == true else { continue }
                try source.differences(from: target, omitsUsers: copiesUsers).forEach(reporter.note)
                if case let extra = states.total(\.extraKeyCount), extra > 0 {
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
        let changeCount = try followerStates().total(\.definitionChangeCount)
        let needsSnapshot = !ruleKeys.isEmpty || changeCount != definitionChangeCount
        failedRepairCount = 0
        guard target.verifies else {
            try requireNoFailover()
            guard needsSnapshot, writeCount > 0 else { return survey }
            do {
                try conclude(RuleCopier.run(source.shards, with: target.cluster, former: ruleKeys), after: changeCount)
            } catch is SourceHasChanged { return nil }
            return survey
        }
        let changed = followers.compactMap { $0.takeChangedKeys() }
        // A snapshot is a burden for the source, so one is enough for a source that rests now and then.
        if mayCopyAgain, !needsSnapshot, changed.count == followers.count,
            compared?.hasSamePrimaries(as: survey) == true
        {
            for (follower, keys) in zip(followers, changed) { follower.distrust(Array(keys)) }
            recopied = Array(Set(recopied + changed.joined()))
            let count = changed.reduce(0) { $0 + $1.count }
            reporter.note("Copying again: \(counted(count, "key")) that the source has changed since.")
            return survey
        }
        compared = nil
        do { try compareAll(in: survey, writeCount: writeCount, changeCount: changeCount) } catch is SourceHasChanged {
            return nil
        }
        compared = survey
        return survey
    }

    /// Compares a new snapshot of the source with the cluster.
    private mutating func compareAll(in survey: Survey, writeCount: Int, changeCount: Int) throws {
        let tally = ProgressCounter(title: "Verifying", total: nil, unit: "bytes", reporter)
        let result = try Comparison.run(source.shards, with: target.cluster, repairing: .rules) { [self] in
            tally.add($0)
            // A key that changes meanwhile differs from the snapshot.
            guard try mayCopyAgain || followerStates().total(\.writeCount) == writeCount else {
                throw SourceHasChanged()
            }
        }
        try conclude(result, after: changeCount)
        try target.requireLibraries(result.libraries, in: survey)
        if result.unreadableCount > 0 { try requireNoFailover() }
        if targetWatch.hasSeenFailover { try requireNoLostDeletion() }
        // DUMP cannot repair the series of a rule.
        guard Set(result.repaired).isDisjoint(with: result.differing) else {
            guard try followerStates().total(\.writeCount) == writeCount else {
                throw SourceHasChanged()
            }
            throw AdminError(
                "The cluster has not kept the series of compaction rules. It differs in \(result.differenceText)."
            )
        }
        for follower in followers { follower.distrust(result.differing) }
        recopied = result.differing
        reporter.note(
            "Compared \(counted(result.keyCount, "key")) with the source.\(result.unreadableText)"
                + (result.differing.isEmpty ? "" : " Copying again: \(result.differenceText).")
        )
    }

    /// Compares what a new snapshot has beside its keys.
    ///
    /// - Parameter changeCount: the changes of definitions before the snapshot.
    private mutating func conclude(_ result: Comparison.Result, after changeCount: Int) throws {
        // The source may have deleted a key after the snapshot from which it was repaired.
        let deleted = mayCopyAgain ? try source.lacking(result.repaired) : []
        for follower in followers { follower.distrust(deleted) }
        guard try followerStates().total(\.definitionChangeCount) == changeCount else {
            throw SourceHasChanged()
        }
        try result.definitions.requireAgreement()
        try target.verify(result.definitions, reporter)
        result.rules.remarks(under: target.survey.placement).forEach(reporter.note)
        ruleKeys = result.rules.keys
        definitionChangeCount = changeCount
    }

    /// A key may differ by a write that has not arrived yet, so only a lasting difference is an error.
    private mutating func compareRecopied() throws {
        let dumps = source.shards.map { KeyDumps(shard: $0, keys: recopied) }
        let result = try Comparison.run(dumps, with: target.cluster, repairing: .nothing) { _ in }
        recopied = result.differing
        guard !recopied.isEmpty else { return reporter.note("Compared \(counted(result.keyCount, "key")) again.") }
        failedRepairCount += 1
        guard failedRepairCount < 3 else {
            throw AdminError(
                "After three repairs, the cluster still differs from the source: \(result.differenceText). Stop the clients that write to the cluster."
            )
        }
        for follower in followers { follower.distrust(recopied) }
    }

    private func followerStates() throws -> [ImportReplica.State] { try followers.map { try $0.state() } }

    private func requireNoFailover() throws {
        guard targetWatch.hasSeenFailover else { return }
        throw AdminError("A primary of the cluster was replaced meanwhile, so copied keys may be lost.")
    }

    /// Such keys are not deleted, because a client of the cluster may have written them.
    private func requireNoLostDeletion() throws {
        var surplus: [Key] = []
        try target.cluster.forEachBatchOfKeys(in: target.options.databases) {
            surplus += try source.lacking($0.filter { !present.contains($0) })
        }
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

extension [ImportReplica.State] {
    fileprivate func total(_ count: (ImportReplica.State) -> Int) -> Int { reduce(0) { $0 + count($1) } }
}
