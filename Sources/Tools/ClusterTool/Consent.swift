// Shows the plan of a change, asks, and carries it out.

internal import ApusAdmin
internal import ArgumentParser

struct Consent: ParsableArguments {
    private struct Outcome: Encodable {
        let plan: [String]
        let remarks: [String]
        let applied: Bool
    }

    @Flag(name: .shortAndLong, help: "Do not ask.")
    var yes = false

    @Flag(help: "Only show the plan.")
    var dryRun = false

    func carryOut(_ change: Change, _ terminal: Terminal) throws {
        let isConfirmed = try ask(plan: change.plan, remarks: change.remarks, terminal)
        // Even an empty plan waits for the nodes, because an interrupted run may have made the last step.
        if isConfirmed {
            terminal.explainInterruptions()
            try change.run(terminal)
        }
        if isConfirmed, !change.plan.isEmpty { terminal.note("Done.") }
        try terminal.show(json: Outcome(plan: change.plan, remarks: change.remarks, applied: isConfirmed))
    }

    /// Returns false after a dry run. Throws if the operator declines.
    func ask(plan: [String], remarks: [String] = [], _ terminal: Terminal) throws -> Bool {
        terminal.note(plan.isEmpty ? "Nothing needs to change." : "Plan:")
        for (index, step) in plan.enumerated() { terminal.note("  \(index + 1). \(step)") }
        remarks.forEach(terminal.note)
        guard !dryRun, !yes, !plan.isEmpty else { return !dryRun }
        guard let answer = terminal.ask("Carry it out? [y/N] ") else {
            throw AdminError("Nothing was changed, because nobody has answered. Pass --yes.")
        }
        guard ["y", "yes"].contains(answer.lowercased().filter { !$0.isWhitespace }) else {
            throw AdminError("Nothing was changed.")
        }
        return true
    }
}
