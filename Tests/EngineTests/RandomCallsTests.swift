// Tests random commands with extreme arguments. `apus-simulate commands` runs the same calls, but its release build
// lacks the assertions of the test build, such as the bounds checks of `Bytes`.

import ApusNodeSimulator
import Testing

@Suite struct `Random calls` {
    @Test(arguments: [1, 2, 4, freshSeed], [false, true])
    func `get valid replies, and leave valid data`(seed: UInt64, isCluster: Bool) throws {
        print("apus-simulate commands --seed \(seed) --cluster \(isCluster) --calls 5000")
        try CommandRun(seed: seed, isCluster: isCluster).run(calls: 5000) { _, _ in }
    }

    @Test func `of one seed have the same replies`() throws {
        let runs = [CommandRun(seed: 7), CommandRun(seed: 7)]
        for run in runs { try run.run(calls: 2000) { _, _ in } }
        #expect(runs[0].fingerprint == runs[1].fingerprint)
    }
}
