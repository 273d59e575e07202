// Tests the counts of locked hashes against a dictionary.

import ApusKeyspace
import Testing

@Suite struct `Counts of hashes` {
    @Test(arguments: [3, 200, 20_000] as [UInt64])
    func `agree with a dictionary through random changes`(range: UInt64) throws {
        var (random, counts, model, added) = (SplitMix(state: range), HashCounts(), [UInt64: Int](), [UInt64]())
        for step in 0..<60_000 {
            let adds = added.isEmpty || UInt64.random(in: 0..<10, using: &random) < (step < 30_000 ? 7 : 2)
            if !adds { added.swapAt(Int.random(in: added.indices, using: &random), added.count - 1) }
            let hash = adds ? UInt64.random(in: 0..<range, using: &random) : added.removeLast()
            if adds { added.append(hash) }
            model[hash, default: 0] += adds ? 1 : -1

            let hasAppearedOrGone = counts.add(adds ? 1 : -1, to: hash)

            let probe = UInt64.random(in: 0..<range, using: &random)
            if hasAppearedOrGone != (model[hash] == (adds ? 1 : 0)) || counts.isEmpty != added.isEmpty
                || counts.contains(probe) != (model[probe, default: 0] > 0)
            {
                Issue.record("the counts differ after step \(step)")
                return
            }
        }
    }

    @Test func `prove a key free only without a pin or a wider lock`() {
        let pinned = PinnedKeys()

        pinned.add(1, to: [7, 7])
        pinned.add(-1, to: [7])
        #expect(!pinned.isFree(7) && pinned.isFree(8))
        pinned.add(-1, to: [7])
        #expect(pinned.isFree(7))
        pinned.addUnlisted(1)
        #expect(!pinned.isFree(7))
    }
}
