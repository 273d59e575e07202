// The subcommand `autopilot`: measures the time of planning and coordinating, the traffic of an autopilot that has
// nothing to do, and the time in which a shared change spreads.

import ApusCluster
import ApusCoordination
import ApusSimulator
import ArgumentParser
import Glibc

struct AutopilotTool: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "autopilot",
        abstract: "Measures planning, the bytes of an idle autopilot, and the spread of CLUSTER EVERYWHERE."
    )

    func run() throws {
        try timePlanning()
        timeCoordinating()
        try timeSharing()
        print("\n| nodes | bytes per second and node | with an idle autopilot | ratio |\n| ---: | ---: | ---: | ---: |")
        for count in [6, 50, 200] {
            let (off, on) = (traffic(of: count, isOn: false), traffic(of: count, isOn: true))
            print("| \(count) | \(Int(off)) | \(Int(on)) | \((on / off * 100).rounded() / 100) |")
        }
    }

    private func timePlanning() throws {
        print("\n| ms to plan for | 250 nodes | 500 | 1,000 |\n| --- | ---: | ---: | ---: |")
        let sites: [(title: String, hostCount: (Int) -> Int, zoneCount: Int)] = [
            ("10 nodes per host, 3 zones", { $0 / 10 }, 3), ("4 nodes per host, no zones", { $0 / 4 }, 0),
            ("a host for each node, 1 zone", { $0 }, 1), ("2 hosts", { _ in 2 }, 0),
        ]
        for (title, hostCount, zoneCount) in sites {
            let columns = try [250, 500, 1000].map {
                try planningTimes(nodeCount: $0, hostCount: hostCount($0), zoneCount: zoneCount)
            }
            for (row, work) in ["forming", "a round without a step", "a round that begins a shard"].enumerated() {
                print("| \(title): \(work) | \(columns.map { "\($0[row])" }.joined(separator: " | ")) |")
            }
        }
    }

    /// Returns the milliseconds for forming, for a round without a step, and for a round that begins a shard.
    private func planningTimes(nodeCount: Int, hostCount: Int, zoneCount: Int) throws -> [Double] {
        var random = SeededGenerator(seed: 1)
        let members = (0..<nodeCount + 2).map { index in
            let host = index % hostCount
            var member = ClusterLayout.Member(id: .random(using: &random), name: "node \(index)", host: "host \(host)")
            if zoneCount > 0 { member.zone = "zone \(host % zoneCount)" }
            return member
        }
        var layout = ClusterLayout(Array(members.prefix(nodeCount)))
        var steps: [PlanStep] = []
        let forming = try leastMilliseconds { steps = try Planner.plan(layout, for: .form(replicas: 1)) }
        for step in steps { layout.apply(step) }
        let resting = leastMilliseconds { _ = layout.autopilotStep(replicaCount: 1) }
        layout.members += members.suffix(2)
        return [forming, resting, leastMilliseconds { _ = layout.autopilotStep(replicaCount: 1) }]
    }

    /// Measures all work of the coordinator's node, which has about one round per second. 1,000 nodes need a gigabyte.
    private func timeCoordinating() {
        print("\n| nodes | ms of CPU per second on the coordinator | its state |\n| ---: | ---: | --- |")
        for count in [250, 500, 1000] {
            var measurement = idleCluster(of: count, hasAutopilot: true)
            let hub = (0..<count).min { measurement.cluster[$0].myself.id < measurement.cluster[$1].myself.id } ?? 0
            measurement.run(around: hub, for: .seconds(3)) { $0() }
            var total = 0.0
            measurement.run(around: hub, for: .seconds(4)) { total += milliseconds(of: $0) }
            let status = measurement.cluster[hub].autopilotStatus(at: measurement.cluster.time(of: hub))
            print("| \(count) | \((total / 4 * 10).rounded() / 10) | \(status.state.rawValue) \(status.reason) |")
        }
    }

    private func timeSharing() throws {
        print("\n| nodes | ms until all have a change of CLUSTER EVERYWHERE |\n| ---: | ---: |")
        for count in [6, 50, 200] {
            var measurement = Measurement(nodeCount: count, seed: 1) { $1.isBusAuthenticated = true }
            measurement.run(for: .seconds(2))
            print("| \(count) | \(try measurement.timeToShare().map { "\(Int($0 / .milliseconds(1)))" } ?? "never") |")
        }
    }

    private func leastMilliseconds(of body: () throws -> Void) rethrows -> Double {
        var least = Double.infinity
        for _ in 0..<9 { least = min(least, try milliseconds(of: body)) }
        return (least * 10).rounded() / 10
    }

    /// Returns the CPU time of `body`.
    private func milliseconds(of body: () throws -> Void) rethrows -> Double {
        let start = clock()
        try body()
        return Double(clock() - start) / 1000
    }

    private func idleCluster(of count: Int, hasAutopilot: Bool) -> Measurement {
        var measurement = Measurement(nodeCount: count, seed: 1) { _, configuration in
            configuration.isBusAuthenticated = true
            configuration.autopilot.isOn = hasAutopilot
            configuration.autopilot.replicaCount = 0
        }
        measurement.finishLoading()
        return measurement
    }

    private func traffic(of count: Int, isOn: Bool) -> Double {
        var measurement = idleCluster(of: count, hasAutopilot: isOn)
        measurement.run(for: .seconds(30))
        return measurement.traffic(over: 60).bytes
    }
}
