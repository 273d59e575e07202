// The subcommand `commands`: fuzzes nodes in this process with random calls, which is much faster than over sockets.

import ApusEngine
import ApusNodeSimulator
import ApusProtocol
import ArgumentParser

struct CommandsTool: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "commands",
        abstract: "Sends random calls with extreme values to nodes, and checks their replies and data."
    )

    @Option(help: "The number of calls in total.") var calls = 1_000_000
    @Option(help: "The seed of the first node, by default a random number. The next node has the next number.")
    var seed: UInt64?
    @Option(help: "The number of calls to each node.") var perNode = 50_000
    @Option(help: "The number of workers, by default 1, 2 or 4, depending on the seed.") var workers: Int?
    @Option(help: "Whether the node is in a cluster (true or false), by default depending on the seed.")
    var cluster: Bool?
    @Option(help: "A folder with files that have payloads for RESTORE as hexadecimal digits between quotes.")
    var payloads: String?
    @Option(help: "Prints this number of calls before the end.") var show = 0

    func validate() throws {
        guard (1...64).contains(workers ?? 1) else { throw ValidationError("1 to 64 workers are possible") }
        guard calls > 0, perNode > 0 else { throw ValidationError("the number of calls must be positive") }
    }

    func run() throws {
        let first = seed ?? .random(in: 0..<1 << 32)
        print("the first node has the seed \(first)")
        CrashReport.install(options: options)
        let payloads = payloads.map { PayloadFiles.payloads(inFolder: $0) } ?? []

        let start = ContinuousClock.now
        var summary = Summary()
        var seed = first
        while summary.calls < calls {
            let node = CommandRun(seed: seed, workers: workers, isCluster: cluster, payloads: payloads)
            do {
                try run(node, seed: seed, calls: min(perNode, calls - summary.calls), &summary)
            } catch {
                print("seed \(seed), call \(node.callCount): \(error)")
                print("replay: apus-simulate commands --seed \(seed) --calls \(node.callCount + 1)\(options)")
                throw ExitCode.failure
            }
            summary.add(node)
            seed += 1
        }
        let speed = Double(summary.calls) / ((ContinuousClock.now - start) / .seconds(1))
        summary.print()
        print("\(summary.calls) calls to \(seed - first) nodes, \(Int(speed)) per second, no failure")
    }

    /// The command-line options that are needed to replay the run.
    private var options: String {
        " --per-node \(perNode)" + (workers.map { " --workers \($0)" } ?? "")
            + (cluster.map { " --cluster \($0)" } ?? "")
            + (payloads.map { " --payloads \($0)" } ?? "")
    }

    private func run(_ node: CommandRun, seed: UInt64, calls: Int, _ summary: inout Summary) throws {
        var (last, lastCall) = (ContinuousClock.now, 0)
        try node.run(calls: calls) { call, requests in
            CrashReport.note(seed: seed, call: call, requests)
            if show > 0, call > calls - show {
                // The fingerprint, a hash of the replies so far, shows at which call two runs begin to differ.
                print("\(call) \(String(node.fingerprint, radix: 16)): \(Self.shown(requests))")
            }
            let now = ContinuousClock.now
            if now - last > summary.slowest.duration { summary.slowest = (now - last, lastCall, seed) }
            (last, lastCall) = (now, call)
        }
    }

    /// The beginning of `requests` in one line, with spaces in the place of line breaks.
    private static func shown(_ requests: Bytes) -> String {
        quoted(requests, limit: 2000).split(separator: "\\r\\n").joined(separator: " ")
    }
}

/// The results of all nodes.
private struct Summary {
    private(set) var calls = 0
    /// The longest time between two events, and the number of calls at its beginning.
    var slowest = (duration: Duration.zero, call: 0, seed: UInt64(0))
    private var successCounts: [String: Int64] = [:]
    private var fingerprint: UInt64 = 0

    mutating func add(_ node: CommandRun) {
        calls += node.callCount
        fingerprint = fingerprint &* 31 &+ node.fingerprint
        successCounts.merge(node.successCounts, uniquingKeysWith: +)
    }

    func print() {
        if let rarest = successCounts.min(by: { ($0.value, $0.key) < ($1.value, $1.key) }) {
            Swift.print("each command succeeded at least \(rarest.value) times (\(rarest.key))")
        }
        Swift.print("the slowest event took \(slowest.duration), at call \(slowest.call) of seed \(slowest.seed)")
        Swift.print("all replies have the fingerprint \(String(fingerprint, radix: 16))")
    }
}
