// Tests what follows each failure of an attempt.

import ApusCluster
import ApusEngine
import Testing

@testable import ApusNodeSimulator
@testable import ApusTransactions

@Suite struct `The policy for retries` {
    private static let map = GatewayCluster.maps()[0]
    private static let node = map.members[1].id

    private let context = CoordinatorContext(origin: 1)

    private func next(_ policy: inout RetryPolicy, _ failure: AttemptFailure, at now: Int64 = 100) -> String {
        switch policy.next(after: failure, under: Self.map, at: now) {
        case .retry(let time): "after \(time - now) ms"
        case .end(let outcome): String("\(outcome)".prefix { $0 != "(" })
        }
    }

    @Test(arguments: [
        (StepAnswer.conflict, "after 0 ms"), (.unknown, "after 0 ms"), (.outOfMemory, "after 0 ms"),
        (.departed([], to: node), "after 0 ms"), (.later("it is loading", isError: false), "after 1 ms"),
        (.done, "after 1 ms"), (.brokenWatch, "brokenWatch"), (.refused("NOPERM"), "refused"),
        (.tooLarge, "unsupported"),
    ])
    func `follows the answer`(answer: StepAnswer, expected: String) {
        var policy = RetryPolicy(context, at: 0)

        #expect(next(&policy, .answer(answer, from: Self.node)) == expected)
    }

    @Test func `pauses longer each time, and ends with the error of the shard`() {
        var policy = RetryPolicy(context, at: 0)
        let failure = AttemptFailure.answer(.later("NOREPLICAS", isError: true), from: Self.node)

        let steps = (0..<8).map { _ in next(&policy, failure) } + [next(&policy, failure, at: policy.deadline)]

        #expect(steps == [1, 2, 4, 8, 16, 32, 50, 50].map { "after \($0) ms" } + ["refused"])
    }

    @Test func `tries each participant with too much to copy once as the home`() {
        var policy = RetryPolicy(context, at: 0)

        let steps = (0..<2).map { _ in next(&policy, .tooLarge(Self.node)) }

        #expect(steps == ["after 0 ms", "unsupported"] && policy.hints.homes == [Self.node])
    }

    @Test func `looks for a moved key again when its target cannot be asked`() {
        var policy = RetryPolicy(context, at: 0)
        _ = next(&policy, .answer(.departed([KeyName([1], in: 0)], to: Self.node), from: Self.node))
        #expect(policy.hints.departures.count == 1)

        _ = next(&policy, .unavailable(reason: "it is down"))

        #expect(policy.hints.departures.isEmpty)
    }
}
