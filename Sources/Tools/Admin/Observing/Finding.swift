// A problem of a cluster, with its remedy.

package import ApusCluster

package struct Finding: Sendable, Encodable {
    package let kind: FindingKind
    package let severity: FindingKind.Severity
    package let text: String
    /// Commands stand between backticks.
    package let remedy: String

    init(_ kind: FindingKind, _ text: String, remedy: String) {
        self.kind = kind
        severity = kind.severity
        self.text = text
        self.remedy = remedy
    }

    package var isError: Bool { severity == .error }
}

extension Finding {
    /// A part of the check that has failed. Only a refusal of the user is a matter of rights.
    init(unchecked text: String, after error: any Error, needing commands: String) {
        let remedy =
            switch (error as? AdminError)?.cause {
            case .access: "Use a user who may run \(commands)."
            case .connection: "When that node answers in time again, run \(toolCall("check"))."
            default: "When that node accepts \(commands), run \(toolCall("check"))."
            }
        self.init(.unchecked, "\(text) \(error)", remedy: remedy)
    }
}

extension Survey {
    /// Whether `apus cluster recover` works with the nodes that are left.
    var canRecover: Bool { witnesses.allSatisfy { !$0.info["apus_version"].isEmpty } }
}

extension [Survey.Node] {
    /// The addresses as a list in a sentence. A long one is shortened.
    var names: String {
        prefix(5).map(\.title).joined(separator: ", ") + (count > 5 ? " and \(count - 5) more" : "")
    }
}
