// A server or a cluster with an archive, and the things that happen to it. The seed decides everything.

import ApusArchiveRules
import ApusCluster

@testable import ApusArchive
@testable import ApusConfiguration

final class ArchiveWorld {
    enum Event: CaseIterable {
        case restart, failover, clone, adoption, clockAhead, clockBehind, restartWithWrongClock
        case outage, lostFirstObject, lostBases
        case move, removedShard, shardWithoutStore
        case frozenPrimary

        func applies(isClustered: Bool) -> Bool {
            isClustered ? self != .frozenPrimary : ![.move, .removedShard, .shardWithoutStore].contains(self)
        }

        /// Whether it may cost times of the archive.
        var isHarmful: Bool { [.lostBases, .shardWithoutStore].contains(self) }
    }

    /// A rule that is taken away, to show that the checks notice its lack.
    enum Flaw { case noTakeovers, noDonors, agesByClock }

    static let stepMilliseconds: Int64 = 1000

    let (bucket, history) = (Bucket(), ArchiveHistory())
    let isClustered: Bool
    let flaw: Flaw?
    private(set) var settings = ArchiveSettings()
    private(set) var now: Int64 = 1_800_000_000_000
    /// Those that clients use.
    private(set) var primaries: [SimulatedPrimary] = []
    private var others: [SimulatedPrimary] = []
    private var random: SeededGenerator
    private var lastID: UInt64 = 0

    /// - Parameter shardCount: 0 for a server outside a cluster.
    init(seed: UInt64, shardCount: Int, retention: String = "5m", flaw: Flaw? = nil) {
        (random, isClustered, self.flaw) = (SeededGenerator(seed: seed), shardCount > 0, flaw)
        (settings.url, settings.retention) = ("s3://bucket/shop", retention)
        if flaw == .noTakeovers { bucket.ignoredPrefix = "takeovers/" }
        primaries = newPrimaries(count: max(1, shardCount))
        for primary in primaries { primary.site.store.isRacing = true }
        run(seconds: 20, isRecorded: false)
    }

    func number(_ range: Range<Int>) -> Int { .random(in: range, using: &random) }

    func change(retention: String) { settings.retention = retention }

    func newID() -> UInt64 {
        lastID += 1
        return lastID
    }

    func run(seconds: Int, isRecorded: Bool = true) {
        for _ in 0..<seconds {
            now += Self.stepMilliseconds / 2
            bucket.now = now
            for primary in primaries {
                for block in primary.blocks.shuffled(using: &random).prefix(1) { primary.set(block, to: Int(newID())) }
            }
            for process in primaries + others { process.step() }
            if isRecorded { history.record(self) }
            now += Self.stepMilliseconds / 2
        }
        bucket.objects = bucket.objects.filter { now - $1.writtenAt < bucket.lifetime }
    }

    func undergo(_ event: Event) {
        let index = number(primaries.indices)
        let primary = primaries[index]
        history.allowsGaps = history.allowsGaps || event.isHarmful
        switch event {
        case .restart: primaries[index] = successor(of: primary, on: primary.site)
        case .failover: primaries[index] = successor(of: primary)
        case .restartWithWrongClock:
            primaries[index] = successor(of: primary, on: primary.site, wallError: primary.clock.lead + 30 * 86_400_000)
            run(seconds: 60)
            primaries[index].wallError = 0
        case .clockAhead, .clockBehind:
            primary.wallError = event == .clockAhead ? 3_600_000 : -40_000
            run(seconds: 20)
            primary.wallError = 0
        case .outage:
            bucket.isDown = true
            run(seconds: number(1..<90))
            bucket.isDown = false
        case .lostFirstObject: bucket.objects[Archive.rootName] = nil
        case .lostBases:
            bucket.objects = bucket.objects.filter { !$0.key.hasPrefix("base/") }
            history.noteDamage(at: now)
        case .clone: runClone(of: primary)
        case .adoption: replaceAll()
        case .move:
            if primary.blocks.count > 1 {
                move(primary.blocks[0], from: primary, to: primaries[(index + 1) % primaries.count])
            }
        case .removedShard, .shardWithoutStore: addAndRemoveShard(beside: primary, hasStore: event == .removedShard)
        case .frozenPrimary:
            primaries = [successor(of: primary)]
            run(seconds: number(15..<100))
            others = [primary]
            run(seconds: 30)
            primary.facts.isReplica = true
        }
        run(seconds: 75)
        others = []
    }

    private func newPrimaries(count: Int) -> [SimulatedPrimary] {
        let (clock, owner) = (SharedClock(), "owner\(newID())")
        return (0..<count).map { index in
            let primary = SimulatedPrimary(in: self, MemorySite(bucket, inode: newID()), clock, owner: owner)
            let blocks = Block.all.filter { $0 % count == index }
            primary.facts.claim = Claim(
                owning: SlotSet(blocks.flatMap(Block.slots)),
                epoch: isClustered ? UInt64(index + 1) : 0
            )
            for block in blocks { primary.values[block] = Int(newID()) }
            primary.start()
            return primary
        }
    }

    /// - Parameter site: nil for a promoted replica, which holds the log that its primary has not uploaded.
    private func successor(of former: SimulatedPrimary, on site: MemorySite? = nil, wallError: Int64 = 0)
        -> SimulatedPrimary
    {
        former.seal()
        let own = site ?? MemorySite(bucket, inode: newID())
        if site == nil { own.files = former.site.files.filter { !$0.name.isOfBase } }
        let next = SimulatedPrimary(
            in: self,
            own,
            isClustered ? former.clock : SharedClock(),
            owner: former.facts.writer?.owner ?? ""
        )
        (next.clock.lead, next.wallError) = (max(former.clock.lead, wallError), wallError)
        (next.values, next.facts.claim) = (former.values, former.facts.claim)
        if isClustered, site == nil { next.facts.claim.epoch = newID() }
        next.start(after: former)
        return next
    }

    private func runClone(of original: SimulatedPrimary) {
        let site = MemorySite(bucket, inode: newID())
        site.identity = original.site.identity
        let clone = successor(of: original, on: site)
        clone.facts.writer = original.facts.writer
        for block in clone.blocks { clone.set(block, to: 0) }
        others = [clone]
    }

    /// New nodes run beside the old ones, and adopt the archive when those are lost.
    private func replaceAll() {
        others = newPrimaries(count: primaries.count)
        run(seconds: 20)
        run(seconds: 15, isRecorded: false)
        primaries = exchange(&others, with: [])
        for primary in primaries { primary.site.hasConsent = true }
        run(seconds: 20, isRecorded: false)
    }

    private func move(_ block: Int, from source: SimulatedPrimary, to target: SimulatedPrimary) {
        let slots = Block.slots(block)
        target.set(block, to: source.values[block] ?? 0)
        source.changeClaim { ($0.owned, $0.offered) = ($0.owned.subtracting(slots), slots) }
        now += 20
        target.changeClaim(from: source) { claim in
            claim.owned.formUnion(slots)
            claim.epoch = newID()
        }
        source.changeClaim { $0.offered = SlotSet() }
    }

    private func addAndRemoveShard(beside source: SimulatedPrimary, hasStore: Bool) {
        let added = SimulatedPrimary(
            in: self,
            MemorySite(bucket, inode: newID()),
            source.clock,
            owner: source.facts.writer?.owner ?? ""
        )
        added.site.store.isCutOff = !hasStore
        added.start()
        primaries.append(added)
        run(seconds: 2)
        let block = source.blocks[0]
        move(block, from: source, to: added)
        run(seconds: number(5..<80))
        move(block, from: added, to: source)
        // The node is reset, and no longer knows its cluster.
        added.facts.writer = nil
        others = [primaries.removeLast()]
    }
}
