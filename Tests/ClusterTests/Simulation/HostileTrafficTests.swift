// Tests a few thousand hostile packets and damaged files. `apus-simulate fuzz` does longer runs.

import ApusSimulator
import Testing

@testable import ApusCluster

@Suite struct `A node under hostile traffic` {
    @Test(arguments: 0..<4)
    func `keeps its tables consistent, and unknown nodes change no slots or epochs`(seed: UInt64) throws {
        let cluster = try formedCluster(seed: seed, nodeCount: 4)
        var traffic = HostileTraffic(seed: seed, victim: cluster[0], at: cluster.time(of: 0))

        try traffic.run(packets: 600)
    }
}

@Suite struct `A node that starts from a damaged file` {
    @Test(arguments: 0..<4)
    func `refuses it, or runs and writes a valid file`(seed: UInt64) throws {
        let originals = [SavedFile.redis, SavedFile.valkey, SavedFile.valkeyImporting]
        var files = DamagedFiles(seed: seed, originals: originals)

        try files.run(count: 300)
    }
}
