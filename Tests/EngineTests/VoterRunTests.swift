// Runs a few simulations of `cluster-voters all`, and shows that their checks can fail. `./test simulate` runs many.

import ApusNodeSimulator
import ApusSimulator
import Testing

@Suite struct `Simulated clusters in which all nodes vote` {
    @Test(arguments: 0..<4)
    func `keep one writer and all writes while the voters change`(seed: UInt64) {
        var run = VoterRun(seed: seed, size: .small)
        #expect(run.run()?.finding == nil)
    }

    @Test func `get two writers if an administrator overrules a living majority`() {
        let isFound = (0..<12).contains { (seed: UInt64) in
            var run = VoterRun(seed: seed, size: .small, overrulesMajority: true)
            return run.run()?.finding.contains("both accept writes") == true
        }
        #expect(isFound)
    }
}
