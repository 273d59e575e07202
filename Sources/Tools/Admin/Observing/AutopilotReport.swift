// The present activity of the autopilot, according to CLUSTER PLAN.

internal import ApusLink

package struct AutopilotReport: Sendable, Encodable {
    /// `paused`, `forming`, `working`, `waiting` or `idle`.
    package let state: String
    package let step: String
    package let reason: String

    /// Returns nil if the autopilot is off, or if the server or the user lacks the command.
    init?(_ cluster: RemoteCluster, _ survey: Survey) {
        guard let node = survey.witnesses.first(where: { !$0.info["apus_version"].isEmpty }),
            let fields = try? cluster.connection(to: node).call("CLUSTER", "PLAN").fields,
            let state = fields["state"]?.text, state != "off"
        else { return nil }
        self.state = state
        step = fields["step"]?.text ?? ""
        reason = fields["reason"]?.text ?? ""
    }

    var isPaused: Bool { state == "paused" }
}
