// Tests that directives reach the parts of the server that have their own settings.

import ApusCluster
import ApusConfiguration
import Testing

@testable import ApusServer

private func configuration(_ settings: [String: String]) throws -> Configuration {
    var configuration = Configuration()
    try configuration.change(settings.map { (Array($0.utf8), Array($1.utf8)) }, allowsProtected: false) { _, _, _ in }
    return configuration
}

@Suite struct `Directives reach` {
    @Test func `the cluster`() throws {
        let cluster = ClusterConfiguration(
            try configuration([
                "cluster-manual-failover-timeout": "1234", "cluster-migration-barrier": "7",
                "cluster-primary-lease": "no", "cluster-heartbeat-bandwidth": "54321",
            ])
        )

        #expect(cluster.manualFailoverTimeout == .milliseconds(1234))
        #expect(cluster.migrationBarrier == 7)
        #expect(!cluster.needsLease)
        #expect(cluster.heartbeatBytesPerSecond == 54321)
    }

    @Test func `the defragmenter`() throws {
        let policy = DefragmentationPolicy(try configuration(["active-defrag-cycle-us": "123"]), workerCount: 1)

        #expect(policy.sliceNanoseconds == 123_000)
    }
}
