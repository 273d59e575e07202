// Tests when the cluster state changes between “ok” and “fail”, without a cluster.

import Testing

@testable import ApusCluster

@Suite struct `The health check` {
    private let start = Instant(milliseconds: 1_000_000)

    private func findings(
        isPrimary: Bool = true,
        isCovered: Bool = true,
        reachesMajority: Bool = true,
        holdsLease: Bool = true
    ) -> HealthCheck.Findings {
        .init(isPrimary: isPrimary, isCovered: isCovered, reachesMajority: reachesMajority, holdsLease: holdsLease)
    }

    /// The check of a primary that began to serve clients two seconds after `start`.
    private func serving() -> HealthCheck {
        var check = HealthCheck()
        _ = check.begin(isPrimary: true, at: start)
        _ = check.update(findings(), nodeTimeout: .seconds(15), at: start + .seconds(2))
        return check
    }

    @Test func `lets a primary wait for two seconds after its start, but not a replica`() {
        var check = HealthCheck()

        let begins = [(true, 0), (false, 0), (true, 1999), (true, 2000)].map { isPrimary, time in
            check.begin(isPrimary: isPrimary, at: start + .milliseconds(time))
        }

        #expect(begins == [false, true, false, true])
    }

    @Test func `does not delay a replica that is promoted just after its start, and lacks its lease for a moment`() {
        var check = HealthCheck()
        let steps = [findings(isPrimary: false), findings(holdsLease: false), findings()]

        let states = steps.map { findings in
            if check.begin(isPrimary: findings.isPrimary, at: start) {
                _ = check.update(findings, nodeTimeout: .seconds(15), at: start)
            }
            return check.health
        }

        #expect(states == [.ok, .fail, .ok])
    }

    @Test func `fails at once without full coverage, a majority or a lease`() {
        for bad in [findings(isCovered: false), findings(reachesMajority: false), findings(holdsLease: false)] {
            var check = serving()
            #expect(check.health == .ok)
            let hasChanged = check.update(bad, nodeTimeout: .seconds(15), at: start + .seconds(3))
            #expect(hasChanged && check.health == .fail)
        }
    }

    @Test(arguments: [(100, 500), (2000, 2000), (15_000, 5000)])
    func `lets a primary wait after it was cut off from the majority`(nodeTimeout: Int, delay: Int) {
        var check = serving()
        let cut = start + .seconds(10)
        _ = check.update(findings(reachesMajority: false), nodeTimeout: .milliseconds(nodeTimeout), at: cut)

        _ = check.update(findings(), nodeTimeout: .milliseconds(nodeTimeout), at: cut + .milliseconds(delay - 1))
        #expect(check.health == .fail)
        _ = check.update(findings(), nodeTimeout: .milliseconds(nodeTimeout), at: cut + .milliseconds(delay))
        #expect(check.health == .ok)
    }
}
