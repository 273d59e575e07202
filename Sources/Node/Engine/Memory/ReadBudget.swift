// Bounds the memory of the records that were read from the tier for commands. Beyond it, readers wait.
//
// Large commands have a share of their own, so that a GET never waits for the end of another client's MGET.

internal import Synchronization

/// Thread: any.
final class ReadBudget: Sendable {
    /// Memory: returns its bytes at its end. Thread: one.
    final class Lease {
        private let budget: ReadBudget
        private let shareBytes: Int
        private var (smallBytes, largeBytes) = (0, 0)
        private var holdsValuesBack = false

        init(of budget: ReadBudget, memoryLimit: Int) {
            (self.budget, shareBytes) = (budget, max(1 << 20, memoryLimit / 32))
        }

        deinit {
            if holdsValuesBack { budget.holdCount.subtract(1, ordering: .relaxed) }
            budget.small.subtract(smallBytes, ordering: .relaxed)
            budget.large.subtract(largeBytes, ordering: .relaxed)
        }

        /// The last command may exceed its share, so that none is too large to get its turn.
        func allows(_ byteCount: Int) -> Bool {
            (isLarge(byteCount) ? budget.large.load(ordering: .relaxed) : budget.small.load(ordering: .relaxed))
                < shareBytes
        }

        /// Later requests of a pipeline leave room for the present ones of other clients.
        func allowsAhead(_ byteCount: Int) -> Bool {
            !isLarge(byteCount) && budget.small.load(ordering: .relaxed) < shareBytes / 4 * 3
        }

        func take(_ byteCount: Int) {
            if isLarge(byteCount) {
                largeBytes += byteCount
                budget.large.add(byteCount, ordering: .relaxed)
            } else {
                smallBytes += byteCount
                budget.small.add(byteCount, ordering: .relaxed)
            }
        }

        /// Keeps further values from leaving for the disk, so that a command with many keys gets all of them together.
        func holdValuesBack() {
            if !exchange(&holdsValuesBack, with: true) { budget.holdCount.add(1, ordering: .relaxed) }
        }

        private func isLarge(_ byteCount: Int) -> Bool { byteCount > shareBytes / 8 }
    }

    private let small = Atomic(0)
    private let large = Atomic(0)
    private let holdCount = Atomic(0)

    var holdsValuesBack: Bool { holdCount.load(ordering: .relaxed) > 0 }
    var usedBytes: Int { small.load(ordering: .relaxed) + large.load(ordering: .relaxed) }
}
