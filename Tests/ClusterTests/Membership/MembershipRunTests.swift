// Runs each incident of `MembershipRun`, and shows that its checks find the faults of the classic rules.

import ApusSimulator
import Testing

@Suite struct `An everyday incident` {
    @Test(arguments: MembershipRun.Incident.allCases)
    func `loses no key and merges no clusters`(incident: MembershipRun.Incident) {
        for seed: UInt64 in 0..<3 {
            var run = MembershipRun(seed: seed, incident: incident)
            let failure = run.run()

            #expect(failure == nil, "seed \(seed): \(failure?.finding ?? "")")
        }
    }

    @Test(
        arguments: [
            (.emptyRestart, "drops the last copy"), (.addressReusedByMember, "drops the last copy"),
            (.addressReusedByStranger, "has merged"), (.addressReusedByOtherCluster, "has merged"),
            (.reset, "has merged"), (.forget, "has merged"), (.failoverWithOpenSlot, "does not find"),
        ] as [(MembershipRun.Incident, String)]
    )
    func `breaks a rule without an identity`(incident: MembershipRun.Incident, finding: String) {
        let isFound = (UInt64(0)..<100).contains { seed in
            var run = MembershipRun(seed: seed, incident: incident, usesClassicMembership: true)
            return run.run()?.finding.contains(finding) == true
        }

        #expect(isFound)
    }
}
