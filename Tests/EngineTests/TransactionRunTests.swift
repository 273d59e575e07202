// Tests transactions across shards in the simulator, and that its checks find the lack of locks.

import ApusNodeSimulator
import ApusSimulator
import Testing

@Suite struct `Simulated transactions across shards` {
    @Test(arguments: [
        Episode(.none, .init(.source, .crash)), Episode(.none, .init(.source, .restart), .init(.target, .restart)),
        Episode(.plannedFailover, .init(.source, .deaf)), Episode(.migration, .init(.source, .crash)),
        Episode(.migration, .init(.target, .isolation)),
    ])
    func `stay whole and isolated under faults`(episode: Episode) {
        var run = DataRun(seed: 1, size: .small, episode: episode, transactions: .isolated)

        let failure = run.run()

        #expect(failure == nil, "\(failure?.description ?? "")")
        #expect(run.transactionCount > 0)
    }

    @Test(arguments: [DataRun.Transactions.isolated, .besideApus11])
    func `include scripts of each form`(kind: DataRun.Transactions) {
        var forms: Set<RequestForm> = []
        for seed in 2..<6 as Range<UInt64> {
            var run = DataRun(seed: seed, size: .small, episode: Episode(.migration), transactions: kind)

            let failure = run.run()

            #expect(failure == nil, "\(failure?.description ?? "")")
            forms.formUnion(run.transactionCounts.keys)
        }
        #expect(Set(RequestForm.allCases).subtracting(forms) == (kind == .isolated ? [] : [.undeclaredScript]))
    }

    @Test(arguments: 0..<8 as Range<UInt64>) func `are whole in each cut of the archive`(seed: UInt64) {
        var run = DataRun(
            seed: seed,
            size: .small,
            episode: seed < 2 ? Episode(.migration) : nil,
            transactions: .archived
        )

        let failure = run.run()

        #expect(failure == nil, "\(failure?.description ?? "")")
        #expect(run.transactionCount > 0)
    }

    @Test func `are torn in a cut if messages do not carry the clock`() {
        var run = DataRun(seed: 1, size: .small, episode: Episode(.migration), transactions: .archivedWithoutClock)

        #expect(run.run()?.finding.contains("in the cut at") == true)
    }

    @Test(arguments: [Episode(.none, .init(.source, .crash)), Episode(.migration, .init(.target, .restart))])
    func `keep the order of pipelines that travel as runs`(episode: Episode) {
        var (runCount, shortenedCount) = (0, 0)
        for seed in 10..<14 as Range<UInt64> {
            var run = DataRun(seed: seed, size: .small, episode: episode, transactions: .isolated)

            let failure = run.run()

            #expect(failure == nil, "\(failure?.description ?? "")")
            runCount += run.runCounts.all
            shortenedCount += run.runCounts.shortened
        }
        #expect(runCount > 0 && shortenedCount > 0)
    }

    @Test func `show pipelines out of order if all writes leave at once`() {
        let isFound = (0..<12 as Range<UInt64>).contains { seed in
            var run = DataRun(seed: seed, size: .small, episode: Episode(.migration), transactions: .withoutOrder)
            return run.run()?.finding.contains("a pipeline is out of order") ?? false
        }

        #expect(isFound)
    }

    @Test func `are torn without locks`() {
        let isFound = (0..<12 as Range<UInt64>).contains { seed in
            var run = DataRun(
                seed: seed,
                size: .small,
                episode: Episode(.migration),
                transactions: .withoutLocks
            )
            return run.run()?.finding.contains("are torn") ?? false
        }

        #expect(isFound)
    }
}
