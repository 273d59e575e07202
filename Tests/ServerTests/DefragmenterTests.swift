// Tests when a worker defragments, how much of its time it uses, and how it divides this time into slices.

import ApusConfiguration
import Testing

@testable import ApusServer

private let millisecond: Int64 = 1_000_000
private let second: Int64 = 1_000_000_000

private func policy() -> DefragmentationPolicy {
    var policy = DefragmentationPolicy()
    policy.isOn = true
    policy.ignoredBytes = 1000
    return policy
}

/// Wraps a `Defragmenter` in a class, because `#expect` cannot call mutating methods of a struct.
private final class Subject {
    var defragmenter = Defragmenter(policy())

    /// Returns whether a pass begins when 10,000 bytes are in use and fragmentation wastes `unused` bytes.
    func begins(with unused: Int, at now: Int64) -> Bool {
        defragmenter.decide(unused: unused, used: 10_000, at: now)
    }

    func end(with unused: Int, at now: Int64) { defragmenter.passEnded(unused: unused, at: now) }
}

@Suite struct `The effort of defragmentation` {
    @Test(arguments: [
        // Wasted bytes, used bytes, and the expected effort in percent of a worker's time. As in Redis, the effort
        // rises linearly from 1 to 25 while fragmentation rises from 10 % to 100 %.
        (999, 1000, 0), (1000, 20_000, 0), (1000, 10_000, 1), (5500, 10_000, 13), (10_000, 10_000, 25),
        (1_000_000, 10_000, 25), (5000, 0, 25),
    ])
    func `increases with the wasted memory`(unused: Int, used: Int, expected: Int) {
        #expect(policy().effort(unused: unused, used: used) == expected)
    }

    /// As redis.conf describes it, the effort reaches `active-defrag-cycle-max` at the upper threshold.
    @Test(arguments: [("5", 25), ("40", 25), ("70", 13), ("130", 7)])
    func `at 40 percent of waste depends on the upper threshold`(upper: String, expected: Int) throws {
        var configuration = Configuration()
        let settings = [
            "activedefrag": "yes", "active-defrag-ignore-bytes": "1", "active-defrag-threshold-upper": upper,
        ]
        try configuration.change(settings.map { (Array($0.utf8), Array($1.utf8)) }, allowsProtected: false) { _, _, _ in
        }

        let policy = DefragmentationPolicy(configuration, workerCount: 1)

        #expect(policy.effort(unused: 4000, used: 10_000) == expected)
    }

    @Test func `is zero if defragmentation is off`() {
        #expect(DefragmentationPolicy().effort(unused: 1 << 40, used: 1) == 0)
    }
}

@Suite struct `The defragmenter of a worker` {
    @Test func `begins a pass if enough memory is wasted, and never lowers the effort during a pass`() {
        let subject = Subject()

        #expect(!subject.begins(with: 500, at: 0))
        #expect(subject.begins(with: 5500, at: second))
        #expect(subject.defragmenter.effort == 13)
        #expect(!subject.begins(with: 10_000, at: 2 * second))
        #expect(subject.defragmenter.effort == 25)
        #expect(!subject.begins(with: 1000, at: 3 * second))
        #expect(subject.defragmenter.effort == 25)
    }

    @Test func `waits longer after a pass that freed little`() {
        let subject = Subject()
        var (now, pauses): (Int64, [Int64]) = (0, [])
        for _ in 0..<9 {
            let start = now
            while !subject.begins(with: 9000, at: now) { now += second }
            pauses.append((now - start) / second)
            subject.end(with: 8000, at: now)
        }
        #expect(pauses == [0, 2, 4, 8, 16, 32, 64, 64, 64])

        now += 64 * second
        #expect(subject.begins(with: 9000, at: now))
        subject.end(with: 3000, at: now)
        #expect(!subject.begins(with: 3000, at: now + second / 2))
        #expect(subject.begins(with: 3000, at: now + second))
    }

    @Test func `checks again at once after a change of the directives`() {
        let subject = Subject()
        for _ in 0..<3 {
            _ = subject.begins(with: 9000, at: 100 * second)
            subject.end(with: 9000, at: 100 * second)
        }
        #expect(!subject.begins(with: 9000, at: 101 * second))

        subject.defragmenter.policy.ignoredBytes = 2000

        #expect(subject.begins(with: 9000, at: 101 * second))
    }

    @Test(arguments: [1, 10, 25, 60, 90])
    func `uses nearly its whole share of the time, but no more, in slices`(percent: Int) {
        let subject = Subject()
        subject.defragmenter.policy.efforts = percent...percent
        _ = subject.begins(with: 9000, at: 0)
        var (now, spent): (Int64, Int64) = (0, 0)
        let slice = subject.defragmenter.policy.sliceNanoseconds

        while now < 10 * second {
            if subject.defragmenter.maySpend(at: now) {
                // A slice ends slightly late.
                (now, spent) = (now + slice + 20_000, spent + slice + 20_000)
                subject.defragmenter.noteSpent(slice + 20_000)
            }
            // The simulated worker sleeps for whole milliseconds. Without a pause, an iteration takes 5 µs.
            let pause = (subject.defragmenter.pause + millisecond - 1) / millisecond * millisecond
            now += max(pause, 5000)
        }

        let share = Double(spent) * 100 / Double(now)
        #expect(share <= Double(percent) + 0.1 && share > Double(percent) * 0.9)
    }

    @Test func `saves up only a few slices during a long command`() {
        let subject = Subject()
        _ = subject.begins(with: 10_000, at: 0)
        let (late, slice) = (60 * second, subject.defragmenter.policy.sliceNanoseconds)

        var slices = 0
        while subject.defragmenter.maySpend(at: late) {
            subject.defragmenter.noteSpent(slice)
            slices += 1
        }

        #expect(slices == 8)
    }

    @Test func `reports the duration of its passes, and still reports a short pass until a second is over`() {
        let subject = Subject()
        _ = subject.begins(with: 9000, at: 10 * second)
        #expect(subject.defragmenter.currentNanoseconds(at: 11 * second) == second)
        #expect(subject.defragmenter.totalNanoseconds(at: 11 * second) == second)

        subject.end(with: 0, at: 12 * second)
        #expect(subject.defragmenter.currentNanoseconds(at: 20 * second) == 0)
        #expect(subject.defragmenter.totalNanoseconds(at: 20 * second) == 2 * second)
        #expect(subject.defragmenter.effortShown(at: 12 * second) == 0)

        _ = subject.begins(with: 9000, at: 20 * second)
        subject.end(with: 0, at: 20 * second + 50 * millisecond)
        #expect(subject.defragmenter.effortShown(at: 20 * second + 900 * millisecond) > 0)
        #expect(subject.defragmenter.effortShown(at: 21 * second) == 0)

        #expect(subject.begins(with: 1000, at: 22 * second))
        #expect(subject.defragmenter.effortShown(at: 22 * second) == 1)
    }
}
