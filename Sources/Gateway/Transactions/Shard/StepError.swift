// Ends a step before it has changed anything.

package import ApusEngine

enum StepError: Error {
    case answer(StepAnswer)
    case wait(Postponement)

    static func later(_ reason: String) -> StepError { .answer(.later(reason, isError: false)) }

    static func refused(_ refusal: CommandRefusal) -> StepError {
        guard refusal.willPass else { return .answer(.refused(refusal.text)) }
        return refusal.outage.map(later) ?? .answer(.later(refusal.text, isError: true))
    }
}

extension CommandRefusal {
    /// Describes the state of a shard for a client that sees one server; nil if such a server has this error, too.
    package var outage: String? {
        switch kind {
        case .notPrimary: "it has no primary"
        case .clusterDown: "the cluster is down"
        default: nil
        }
    }
}
