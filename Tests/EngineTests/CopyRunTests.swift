// Runs each kind of fault that concerns the copies of a shard. `./test simulate` runs many seeds with pairs of them.

import ApusNodeSimulator
import ApusSimulator
import Testing

@Suite struct `Simulated clusters whose machines are replaced` {
    @Test(arguments: CopyRun.Fault.allCases)
    func `lose no write, and need no administrator`(fault: CopyRun.Fault) {
        var run = CopyRun(seed: 2, size: .small, fault: fault)
        #expect(run.run()?.finding == nil)
    }
}
