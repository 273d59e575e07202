// Runs a few simulations of the autopilot, and shows that each of their checks can fail. `./test simulate` runs many.

import ApusNodeSimulator
import ApusSimulator
import Testing

@Suite struct `Simulated clusters with an autopilot` {
    /// With the seed 4438, a node crashes in its first handshakes. With 13176, a packet of a new replica is late. With
    /// 16161, a group with an older cluster id joins while the cluster does not know one of its nodes.
    @Test(arguments: [0, 1, 4438, 13176, 16161])
    func `reach their goal`(seed: UInt64) {
        var run = AutopilotRun(seed: seed, size: .small)
        #expect(run.run()?.finding == nil)
    }

    @Test(arguments: [
        (AutopilotRun.Sabotage.splitSeeds, "two clusters have formed"), (.takeover, "both accept writes"),
        (.lostKey, "is lost"),
        (.pause, "the goal was not reached"), (.restlessness, "a step in a balanced cluster"),
    ])
    func `report a sabotage`(sabotage: AutopilotRun.Sabotage, finding: String) {
        let isFound = (0..<12).contains { (seed: UInt64) in
            var run = AutopilotRun(seed: seed, size: .small, sabotage: sabotage)
            return run.run()?.finding.contains(finding) == true
        }
        #expect(isFound)
    }
}
