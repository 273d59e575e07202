// Removes nodes from a cluster whose autopilot runs. Steps of the tool would compete with those of the autopilot.

internal import ApusCluster
internal import ApusLink
internal import ApusSystem
internal import Glibc

extension RemoteCluster {
    /// Returns nil if the autopilot does not run, or if a node is dead and so cannot be drained.
    func draining(_ nodes: [Survey.Node], _ survey: Survey) throws -> Change? {
        let staying = survey.witnesses.filter { member in !nodes.contains { $0.id == member.id } }
        guard let witness = staying.first, !nodes.isEmpty, nodes.allSatisfy(\.isUp),
            ["working", "waiting", "idle"].contains(try plan(of: witness)["state"]?.text)
        else { return nil }
        let sentences = nodes.map {
            "Let the autopilot drain \($0.address): it hands over, and is then reset and forgotten."
        }
        return Change(plan: sentences) { [self] reporter in
            for node in nodes { try connection(to: node).call("CLUSTER", "DRAIN") }
            // The nodes that leave may include the entry, which then knows no cluster.
            let rest = RemoteCluster(entry: witness.address, access)
            var (last, repetitionCount) = ("", 0)
            while try rest.survey().nodes.contains(where: { member in nodes.contains { $0.id == member.id } }) {
                for node in nodes {
                    guard let present = try? ask(node.address), present.isPrimary, present.line.slots.isEmpty else {
                        continue
                    }
                    try waitForArchive(of: present, reporter)
                }
                let plan = try rest.plan(of: witness).mapValues(\.text)
                let text = [plan["step"], plan["reason"]].compactMap { $0?.isEmpty == false ? $0 : nil }.joined(
                    separator: " "
                )
                if text != last, !text.isEmpty { reporter.note(text) }
                (last, repetitionCount) = (text, text == last && plan["state"] != "working" ? repetitionCount + 1 : 0)
                guard repetitionCount < 240, !Lifecycle.hasEndedForThisThread else {
                    throw AdminError(
                        "The autopilot has made no step for a minute, and goes on when it can. To keep a node, run "
                            + nodes.map { $0.address.clientCall("CLUSTER", "DRAIN", "CANCEL") }.joined(
                                separator: " or "
                            ) + "."
                    )
                }
                usleep(250_000)
            }
            for node in nodes { _ = poll(forSeconds: 5) { (try? ask(node.address))?.id != node.id } }
        }
    }

    /// The fields of CLUSTER PLAN; none on another server.
    private func plan(of node: Survey.Node) throws -> [String: Reply] {
        try connection(to: node).attempt("CLUSTER", "PLAN").fields
    }
}
