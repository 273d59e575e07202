// Tests that the simulator finds the faults of hand-overs by the rules of Redis, and none when a majority decides.

import ApusNodeSimulator
import ApusSimulator
import Testing

private struct Fault: CustomTestStringConvertible, Sendable {
    let testDescription: String
    let episode: Episode
    /// A part of the finding.
    let finding: String
}

private let faults = [
    Fault(
        testDescription: "the target of a migration is cut off the bus",
        episode: Episode(.migration, .init(.target, .busCut, afterSteps: 0)),
        finding: "both accept writes"
    ),
    Fault(
        testDescription: "the source of a migration raises its epoch while it is replaced",
        episode: Episode(.migration, .init(.source, .busCut, afterSteps: 0)),
        finding: "is lost"
    ),
    Fault(
        testDescription: "the winner of a planned failover is not heard",
        episode: Episode(.plannedFailover, .init(.sourceReplica, .mute, afterSteps: 8)),
        finding: "is lost"
    ),
    Fault(
        testDescription: "the winner of a planned failover is killed",
        episode: Episode(.plannedFailover, .init(.sourceReplica, .restart, afterSteps: 11)),
        finding: "is lost"
    ),
    Fault(
        testDescription: "two primaries restart",
        episode: Episode(.none, .init(.source, .restart), .init(.target, .restart)),
        finding: "is lost"
    ),
    Fault(
        testDescription: "the target of a migration dies with the slot",
        episode: Episode(.migration, .init(.target, .busCut, afterSteps: 0), .init(.target, .crash, afterSteps: 99)),
        finding: "orphaned key"
    ),
]

@Suite struct `A simulated hand-over` {
    private static let seeds: Range<UInt64> = 0..<12

    @Test(arguments: faults)
    fileprivate func `fails by the rules of Redis, and not by those of a majority`(fault: Fault) throws {
        let seed = Self.seeds.first { seed in
            var run = DataRun(seed: seed, size: .small, episode: fault.episode, usesClassicHandOvers: true)
            return run.run()?.finding.contains(fault.finding) ?? false
        }

        var run = DataRun(seed: try #require(seed), size: .small, episode: fault.episode)
        let failure = run.run()

        #expect(failure == nil, "\(failure?.description ?? "")")
    }
}
