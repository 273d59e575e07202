// The subcommand `fuzz`: feeds nodes mutated bus packets and damaged nodes.conf files, in parallel jobs. It runs far
// more cases than Tests/ClusterTests.

import ApusCluster
import ApusProtocol
import ApusSimulator
import ArgumentParser

struct FuzzTool: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "fuzz",
        abstract: "Sends mutated packets of real servers to nodes, and starts nodes from mutated files."
    )

    @Option(help: "The number of packets in total.") var packets = 1_000_000
    @Option(help: "The seed of the first victim. The next victim has the next number.") var first: UInt64 = 0
    @Option(help: "The number of packets to each victim.") var perVictim = 10_000
    @Option(help: "The number of victims that run at the same time.") var jobs = 2

    func run() async throws {
        let (perVictim, first) = (perVictim, first)
        let victims = UInt64((packets + perVictim - 1) / perVictim)
        var failures = 0
        await withTaskGroup(of: (UInt64, String?).self) { group in
            var next = first
            func add() {
                guard next < first + victims else { return }
                let seed = next
                next += 1
                group.addTask { (seed, FuzzTool.attack(seed: seed, packets: perVictim)) }
            }
            for _ in 0..<jobs { add() }
            while let (seed, finding) = await group.next() {
                add()
                guard let finding else { continue }
                failures += 1
                print(
                    "seed \(seed): \(finding)\nreplay: apus-simulate fuzz --first \(seed) --packets \(perVictim) --per-victim \(perVictim)"
                )
            }
        }
        print("\(victims) seeds, \(victims * UInt64(perVictim)) packets, \(failures) failed")
        if failures > 0 { throw ExitCode.failure }
    }

    /// - Returns: what went wrong, nil if nothing did.
    private static func attack(seed: UInt64, packets: Int) -> String? {
        var cluster = Simulation(seed: seed, nodeCount: 5)
        do {
            for number in 0..<4 {
                let share = Array(slotCount * number / 4..<slotCount * (number + 1) / 4)
                try cluster.administer(number) { (state, now) throws(ClusterError) in
                    try state.addSlots(share, at: now)
                }
            }
            for number in 1..<5 { try cluster.meet(0, number) }
            guard cluster.run(within: .seconds(60), until: { $0.allKnow(5) && $0.allNodesAgree }) else {
                return "the cluster did not form"
            }
            // Node 4 becomes a replica, and is the victim for odd seeds.
            let primary = cluster[0].myself.id.description
            try cluster.administer(4) { (state, now) throws(ClusterError) in
                try state.replicate(primary, hasKeys: false, at: now)
            }
            let victim = seed % 2 == 0 ? 0 : 4
            var traffic = HostileTraffic(seed: seed, victim: cluster[victim], at: cluster.time(of: victim))
            try traffic.run(packets: packets)
            var files = DamagedFiles(
                seed: seed,
                originals: [cluster[0].nodesConfiguration, cluster[4].nodesConfiguration]
            )
            try files.run(count: packets / 10)
            return nil
        } catch {
            return "\(error)"
        }
    }
}
