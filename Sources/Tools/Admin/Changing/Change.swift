// A change of a cluster that was planned and not carried out yet. The tool and the console show its plan, and ask.

internal import ApusCluster
internal import ApusCoordination

package struct Change: Sendable {
    /// One sentence for each step. It is empty if the cluster is as it should be.
    package let plan: [String]
    /// Sentences that the operator reads besides the steps.
    package var remarks: [String] = []
    private let body: @Sendable (any Reporter) throws -> Void

    package init(plan: [String], _ body: @escaping @Sendable (any Reporter) throws -> Void) {
        (self.plan, self.body) = (plan, body)
    }

    /// Carries out the steps, and waits until all nodes agree. After an interruption, the same request gives a change
    /// with the steps that are left.
    package func run(_ reporter: any Reporter) throws { try body(reporter) }
}

extension ClusterLayout {
    func sentence(for step: PlanStep) -> String {
        switch step {
        case .meet(let ids):
            let names =
                ids.prefix(6).map(name).joined(separator: ", ") + (ids.count > 6 ? " and \(ids.count - 6) more" : "")
            return ids.count == members.count
                ? "Let all \(ids.count) nodes meet." : "Let \(names) meet the other nodes."
        case .assign(let slots, let owner): return "Give \(slots.summary) to \(name(of: owner))."
        case .replicate(let replica, let primary): return "Make \(name(of: replica)) a replica of \(name(of: primary))."
        case .move(let slots, let source, let target):
            return "Move \(slots.summary) from \(name(of: source)) to \(name(of: target))."
        case .failOver(let replica):
            guard let primary = member(replica)?.primary.flatMap(member) else {
                return "Make \(name(of: replica)) a primary."
            }
            let loss = primary.isUp ? "" : ", which does not answer. Writes that the replica has not received are lost"
            return "Make \(name(of: replica)) the primary in place of \(primary.name)\(loss)."
        case .forget(let id):
            return member(id)?.isUp == true
                ? "Reset \(name(of: id)), and let the others forget it." : "Let all nodes forget \(name(of: id))."
        }
    }
}
