// The receiver of what a long task has to say while it runs.

internal import Synchronization

package struct Progress: Sendable {
    /// The name of the task, such as `Moving slots`.
    package let title: String
    package let done: Int
    /// Nil if it is not known.
    package let total: Int?
    /// The unit of `done` and `total`, in the plural.
    package let unit: String
}

/// Thread: any.
package protocol Reporter: Sendable {
    /// Shows a sentence that stays.
    func note(_ text: String)
    /// Called often. The reporter decides how often it shows the progress.
    func update(_ progress: Progress)
    /// Tells what the operator must know if the task ends now, by a failure or a signal.
    func expect(_ aftermath: Aftermath)
    /// Whether the operator has asked for the end after `Aftermath.awaitingEnd`.
    var isEndRequested: Bool { get }
}

extension Reporter {
    package func expect(_ aftermath: Aftermath) {}
    package var isEndRequested: Bool { false }
}

/// The state in which a task leaves the cluster, and what to run then.
package enum Aftermath: Sendable {
    case unfinished(String)
    /// The task only waits to be ended. It gets a first signal as a request, and a second one leaves this state.
    case awaitingEnd(String)
}

/// Adds up the progress of several threads.
package final class ProgressCounter: Sendable {
    private let start: Progress
    private let reporter: any Reporter
    private let done = Atomic(0)

    package init(title: String, total: Int?, unit: String, _ reporter: any Reporter) {
        (start, self.reporter) = (Progress(title: title, done: 0, total: total, unit: unit), reporter)
    }

    var count: Int { done.load(ordering: .relaxed) }

    package func add(_ count: Int) {
        let done = done.add(count, ordering: .relaxed).newValue
        reporter.update(
            Progress(title: start.title, done: done, total: start.total.map { max($0, done) }, unit: start.unit)
        )
    }
}

/// Such as `1 key` or `2 keys`.
package func counted(_ count: Int, _ noun: String) -> String { "\(count) \(noun)\(count == 1 ? "" : "s")" }

/// Such as `512 B` or `1.5 MiB`.
package func byteText(_ count: Int) -> String {
    var (value, units) = (Double(count), ["B", "KiB", "MiB", "GiB", "TiB"][...])
    while abs(value) >= 1024, units.count > 1 { (value, units) = (value / 1024, units.dropFirst()) }
    return units.first == "B" ? "\(count) B" : "\((value * 10).rounded() / 10) \(units.first ?? "")"
}
