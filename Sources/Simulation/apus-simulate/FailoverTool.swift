// The subcommand `failover`: kills just under half of the primaries of a large cluster, and prints how it recovers.

import ApusSimulator
import ArgumentParser

struct FailoverTool: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "failover",
        abstract: "Kills half of the primaries at once, and measures the time until all slots are served again."
    )

    @Option(help: "The number of primaries. Each has one replica.") var primaries = 100
    @Option(help: "The seed.") var seed: UInt64 = 1
    @Flag(help: "Lets the machines fail instead of the processes, so that connections stay open.") var silently = false

    func validate() throws {
        guard (3...5000).contains(primaries) else {
            throw ValidationError("The number of primaries must be 3 to 5000.")
        }
    }

    func run() throws {
        var failover = MassFailover(primaryCount: primaries, seed: seed)
        var lastCount = 0
        let time = failover.run(silently: silently) { time, count in
            if exchange(&lastCount, with: count) != count { print("\(time): \(count) promoted") }
        }
        print(
            "\(failover.victimCount) of \(primaries) primaries: "
                + (time.map { "recovered after \($0)" } ?? "no recovery")
        )
        if time == nil { throw ExitCode.failure }
    }
}
