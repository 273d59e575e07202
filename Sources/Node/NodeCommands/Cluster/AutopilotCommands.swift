// The commands that show and steer the autopilot.

internal import ApusCluster
internal import ApusCommands
internal import ApusCoordination
internal import ApusEngine
internal import ApusProtocol
internal import ApusServer

enum AutopilotCommands {
    static let all = [plan, autopilot, drain]

    static let plan = Command(
        "cluster|plan",
        "Shows what the autopilot does next, and why.",
        arity: .exactly(2),
        flags: [.loading, .stale],
        group: .cluster,
        since: "7.0.0",
        tips: ["nondeterministic_output"],
        scope: .nothing
    ) { call throws(CommandError) in
        try call.askCluster { context, reply in
            let status = context.state.autopilotStatus(at: context.now)
            let coordinator = status.state == .off ? nil : context.state.autopilotCoordinator
            let fields = [
                ("state", status.state.rawValue), ("coordinator", coordinator?.description ?? ""),
                ("step", status.step),
                ("reason", status.reason),
            ]
            reply.map(fields.count)
            for (name, text) in fields {
                reply.bulk(name)
                reply.bulk(text)
            }
        }
    }

    static let autopilot = Command(
        "cluster|autopilot",
        "Pauses or resumes the autopilot of the whole cluster.",
        arity: .exactly(3),
        flags: [.admin, .loading, .stale],
        group: .cluster,
        since: "7.0.0",
        scope: .nothing,
        syntax: "action(PAUSE | RESUME)"
    ) { call throws(CommandError) in
        let isPaused = call.arguments[2].isWord("PAUSE")
        guard isPaused || call.arguments[2].isWord("RESUME") else { throw .syntax }
        try call.administer { (context) throws(ClusterError) in try context.state.pauseAutopilot(isPaused) }
    }

    static let drain = Command(
        "cluster|drain",
        "Lets the autopilot move the slots or the role of a node away, and then reset and forget it.",
        arity: .atLeast(2),
        flags: [.admin, .loading, .stale],
        group: .cluster,
        since: "7.0.0",
        scope: .nothing,
        syntax: "[<node-id>] [CANCEL]"
    ) { call throws(CommandError) in
        let count = call.arguments.count
        let isOn = count == 2 || !call.arguments[count - 1].isWord("CANCEL")
        let names = (2..<(isOn ? count : count - 1)).map { call.arguments[$0].text }
        guard names.count <= 1 else { throw .syntax }
        try call.administer { (context) throws(ClusterError) in
            try context.state.drain(names.first, isOn: isOn, at: context.now)
        }
    }
}
