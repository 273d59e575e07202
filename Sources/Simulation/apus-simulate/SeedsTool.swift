// The subcommand `seeds`: runs the cluster simulations with many seeds in parallel. For each failed seed, it prints the
// last events and the command that repeats the run.

import ApusNodeSimulator
import ApusSimulator
import ArgumentParser

struct SeedsTool: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "seeds",
        abstract: "Runs clusters with random faults and commands, and checks the safety rules."
    )

    @Option(help: "The number of seeds to run.") var seeds: UInt64 = 200
    @Option(help: "The first seed.") var first: UInt64 = 0
    @Option(help: "The number of nodes in a cluster, by default 3 to 24, depending on the seed.") var nodes: Int?
    @Option(help: "The number of virtual minutes per seed.") var minutes: Int = 10
    @Option(help: "The number of seeds that run at the same time.") var jobs: Int = 2
    @Flag(help: "Runs only the clusters with data, and one episode of faults in each, for very many seeds.") var small =
        false
    @Flag(help: "Gives the clusters with data the rules of Redis, to show that these lose data.") var classic = false

    @Flag(help: "Runs only the clusters with an autopilot.") var autopilot = false
    @Flag(help: "Runs only the clusters of one or two shards in which all nodes vote.") var voters = false

    @Flag(help: "Runs only the clusters whose nodes are replaced, restored and cloned.") var copies = false
    @Option(help: "The only kind of fault in those clusters: \(CopyRun.Fault.allCases.map(\.rawValue)).")
    var fault: String?

    struct Outcome: Sendable {
        let seed: UInt64
        let failure: FaultRun.Failure?
        let fingerprint: UInt64
        let eventCount: UInt64

        init(_ seed: UInt64, _ failure: FaultRun.Failure?, of clusters: [Simulation]) {
            (self.seed, self.failure) = (seed, failure)
            fingerprint = clusters.reduce(0) { $0 &+ $1.fingerprint }
            eventCount = clusters.reduce(0) { $0 + $1.eventCount }
        }
    }

    func validate() throws {
        if let fault, CopyRun.Fault(rawValue: fault) == nil { throw ValidationError("There is no fault \(fault).") }
    }

    func run() async throws {
        var (events, fingerprint, failures) = (UInt64(0), UInt64(0), 0)
        await withTaskGroup(of: Outcome.self) { group in
            var next = first
            let end = first + seeds
            while next < min(end, first + UInt64(jobs)) {
                add(next, to: &group)
                next += 1
            }
            while let outcome = await group.next() {
                if next < end {
                    add(next, to: &group)
                    next += 1
                }
                events += outcome.eventCount
                // Fingerprints are added, so that the result does not depend on the order in which the runs finish.
                fingerprint &+= outcome.fingerprint
                guard let failure = outcome.failure else { continue }
                failures += 1
                print("\n== seed \(outcome.seed)\n\(failure)\nreplay: \(replay(outcome.seed))")
            }
        }
        let hexadecimal = String(fingerprint, radix: 16)
        print("\(seeds) seeds, \(events) events, \(failures) failed, fingerprint \(hexadecimal)")
        if failures > 0 { throw ExitCode.failure }
    }

    private func add(_ seed: UInt64, to group: inout TaskGroup<Outcome>) {
        let (nodes, minutes, isSmall, isClassic) = (nodes, minutes, small, classic)
        let (isOnlyAutopilot, isOnlyVoters) = (autopilot, voters)
        let (isOnlyCopies, fault) = (copies, fault.flatMap(CopyRun.Fault.init))
        group.addTask {
            var copying = CopyRun(seed: seed, size: isSmall || !isOnlyCopies ? .small : .full, fault: fault)
            if isOnlyCopies { return Outcome(seed, copying.run(), of: [copying.cluster]) }
            var voting = VoterRun(seed: seed, size: isSmall ? .small : .full)
            if isOnlyVoters { return Outcome(seed, voting.run(), of: [voting.cluster]) }
            var piloted = AutopilotRun(seed: seed, size: isSmall ? .small : .full)
            if isOnlyAutopilot { return Outcome(seed, piloted.run(), of: [piloted.cluster]) }
            var members = MembershipRun(seed: seed, usesClassicMembership: isClassic)
            let kinds: [DataRun.Transactions] = [.archived, .isolated, .besideApus11, .isolated]
            let transactions = seed % 2 == 0 ? kinds[Int(seed / 2 % 4)] : .none
            if isSmall {
                var data = DataRun(
                    seed: seed,
                    size: .small,
                    usesClassicHandOvers: isClassic,
                    transactions: transactions
                )
                return Outcome(seed, members.run() ?? data.run(), of: [members.cluster, data.cluster])
            }
            var faults = FaultRun(seed: seed, nodeCount: nodes, duration: .seconds(60 * minutes))
            var failovers = FailoverRun(seed: seed)
            var data = DataRun(seed: seed, usesClassicHandOvers: isClassic, transactions: transactions)
            let failure =
                faults.run() ?? failovers.run() ?? data.run() ?? members.run() ?? piloted.run() ?? voting.run()
                ?? copying.run()
            return Outcome(
                seed,
                failure,
                of: [faults.cluster, failovers.cluster, data.cluster, members.cluster, piloted.cluster, voting.cluster]
                    + [copying.cluster]
            )
        }
    }

    private func replay(_ seed: UInt64) -> String {
        var command = "./test simulate --first \(seed) --seeds 1 " + (small ? "--small" : "--minutes \(minutes)")
        if let nodes { command += " --nodes \(nodes)" }
        if autopilot { command += " --autopilot" }
        if voters { command += " --voters" }
        if copies { command += " --copies" }
        if let fault { command += " --fault \(fault)" }
        return classic ? command + " --classic" : command
    }
}
