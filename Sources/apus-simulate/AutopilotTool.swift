// The subcommand `autopilot`: measures the time of planning, the traffic of an autopilot that has nothing to do, and
// the time in which a shared change spreads.

import ApusCluster
import ApusCoordination
import ApusSimulator
import ArgumentParser

struct AutopilotTool: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "autopilot",
        abstract: "Measures planning, the bytes of an idle autopilot, and the spread of CLUSTER EVERYWHERE."
    )

    func run() throws {
        print("\n| planning for 1,000 nodes on 100 hosts | ms |\n| --- | ---: |")
        try timePlanning()
        try timeSharing()
        print("\n| nodes | bytes per second and node | with an idle autopilot | ratio |\n| ---: | ---: | ---: | ---: |")
        for count in [6, 50, 200] {
            let (off, on) = (traffic(of: count, isOn: false), traffic(of: count, isOn: true))
            print("| \(count) | \(Int(off)) | \(Int(on)) | \((on / off * 100).rounded() / 100) |")
        }
    }

    private func timePlanning() throws {
        var random = SeededGenerator(seed: 1)
        let members = (0..<1002).map { index in
            var member = ClusterLayout.Member(
                id: .random(using: &random),
                name: "node \(index)",
                host: "host \(index % 100)"
            )
            member.zone = "zone \(index % 100 % 3)"
            return member
        }
        var layout = ClusterLayout(Array(members.prefix(1000)))
        var steps: [PlanStep] = []
        try show("forming") { steps = try Planner.plan(layout, for: .form(replicas: 1)) }
        for step in steps { layout.apply(step) }
        show("a round without a step") { _ = layout.autopilotStep(replicaCount: 1) }
        layout.members += members.suffix(2)
        show("a round that begins a shard") { _ = layout.autopilotStep(replicaCount: 1) }
    }

    private func timeSharing() throws {
        print("\n| nodes | ms until all have a change of CLUSTER EVERYWHERE |\n| ---: | ---: |")
        for count in [6, 50, 200] {
            var measurement = Measurement(nodeCount: count, seed: 1) { $1.isBusAuthenticated = true }
            measurement.run(for: .seconds(2))
            print("| \(count) | \(try measurement.timeToShare().map { "\(Int($0 / .milliseconds(1)))" } ?? "never") |")
        }
    }

    private func show(_ title: String, _ body: () throws -> Void) rethrows {
        print("| \(title) | \((try ContinuousClock().measure(body) / .microseconds(100)).rounded() / 10) |")
    }

    private func traffic(of count: Int, isOn: Bool) -> Double {
        var measurement = Measurement(nodeCount: count, seed: 1) { _, configuration in
            (configuration.isBusAuthenticated, configuration.autopilot.isOn) = (true, isOn)
            configuration.autopilot.replicaCount = 0
        }
        measurement.finishLoading()
        measurement.run(for: .seconds(30))
        return measurement.traffic(over: 60).bytes
    }
}
