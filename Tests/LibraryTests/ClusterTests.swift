// Tests a cluster of servers in the same process.

import Apus
import Testing

@Suite struct `A cluster in process` {
    @Test func `spreads keys, and replaces a primary that has stopped`() async throws {
        let configuration = ApusConfiguration(directives: ["cluster-node-timeout": "3000"])
        let cluster = try await ApusCluster.start(primaries: 3, replicasEach: 1, configuration: configuration)
        for key in ["a", "b", "c"] { try await cluster.call("SET", key, key) }
        for primary in cluster.primaries { #expect(try await primary.call("DBSIZE") == 1) }

        await cluster.primaries[0].shutdown()

        try await wait(until: "a replica serves the key") { (try? await cluster.call("GET", "b")) == "b" }
        #expect(try await cluster.replicas[0].info("role") == "master")
        #expect(Set(cluster.addresses).count == 6)
        await cluster.shutdown()
    }

    @Test func `refuses the directory of an earlier cluster`() async throws {
        try await withFolder { folder in
            try await ApusCluster.start(primaries: 1, configuration: .init(directory: folder)).shutdown()

            await #expect(throws: ApusError.startFailed("The directory already contains a cluster")) {
                try await ApusCluster.start(primaries: 1, configuration: .init(directory: folder))
            }
        }
    }

    @Test(arguments: [(0, 0), (-1, 1), (3, -1), (1001, 0), (2, Int.max)])
    func `refuses an impossible size`(primaries: Int, replicasEach: Int) async {
        await #expect(throws: ApusError.self) {
            try await ApusCluster.start(primaries: primaries, replicasEach: replicasEach)
        }
    }
}
