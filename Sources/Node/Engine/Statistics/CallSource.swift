// Where a call comes from. The view of a whole cluster needs this to count each command once.

package enum CallSource: Int, CaseIterable, Sendable {
    /// A client of this node or a script has sent it, and it has run here.
    case client
    /// A gateway has sent it. It may be one part or one attempt of a command, which counts at its entry node.
    case gateway
    /// A primary, a moving slot or a file repeats it.
    case replay
    /// A client of this node's gateway has sent it, and remote sessions have run it.
    case forwarded
}

/// The calls that a reader of statistics wants.
public enum StatisticsView: Sendable {
    /// All that have run on this node.
    case node
    /// This node's term of a sum over all nodes.
    case share

    /// The sources of the calls and errors that count.
    var counted: [CallSource] { self == .node ? [.client, .gateway, .replay] : [.client, .forwarded] }
    /// The sources of the times that count.
    var timed: [CallSource] { self == .node ? [.client, .gateway, .replay] : [.client, .gateway] }
}

extension Executor {
    /// The source of the running command of a session.
    @inline(__always)
    func source(of session: Session?) -> CallSource {
        guard meter.statistics.separatesSources else { return .client }
        return isReplaying ? .replay : session?.isRemote == true && !isInScript ? .gateway : .client
    }
}
