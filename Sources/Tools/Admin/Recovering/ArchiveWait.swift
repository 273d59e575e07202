// Waits until the archive has all that some primaries have now.

internal import ApusCluster
internal import ApusLink

struct ArchiveWait {
    static let aftermath = Aftermath.unfinished(
        "The uploads go on by themselves, and the same command waits for them again."
    )

    /// The wait goes on while the primaries upload at least so much in each period of patience.
    private static let progressByteCount = 1 << 20

    private let cluster: RemoteCluster
    /// The logical time that each primary must have uploaded.
    private var goals: [NodeID: Int] = [:]
    private var byteCounts: [NodeID: Int] = [:]

    init(_ cluster: RemoteCluster) { self.cluster = cluster }

    /// Returns the primaries that are still behind. One without an archive is not, and one before version 1.4 cannot tell.
    ///
    /// - Parameter isPatient: whether the time begins again while large uploads go on.
    mutating func run(
        forSeconds seconds: Int,
        isPatient: Bool,
        _ reporter: any Reporter,
        primaries: () throws -> [Survey.Node]
    ) throws -> (late: [Survey.Node], unknown: [Survey.Node]) {
        var (late, unknown) = ([Survey.Node](), [Survey.Node]())
        while true {
            var start: Int?
            let isDone = try poll(forSeconds: seconds) {
                late = []
                unknown = []
                for node in try primaries() {
                    guard node.isUp else {
                        late.append(node)
                        continue
                    }
                    let reply = try cluster.connection(to: node).attempt("CLUSTER", "RECOVERY", "ARCHIVE")
                    if reply.error != nil {
                        unknown.append(node)
                    } else if !hasUploaded(node.id, reply) {
                        late.append(node)
                    }
                }
                start = start ?? byteCount
                reporter.update(
                    Progress(
                        title: "Waiting for the archive",
                        done: byteCount - (start ?? 0),
                        total: nil,
                        unit: "bytes"
                    )
                )
                return late.isEmpty
            }
            guard !isDone, isPatient, byteCount - (start ?? 0) >= Self.progressByteCount else { return (late, unknown) }
        }
    }

    private var byteCount: Int { byteCounts.values.reduce(0, +) }

    private mutating func hasUploaded(_ id: NodeID, _ reply: Reply) -> Bool {
        guard case let fields = reply.fields, let time = fields["time"]?.integer else { return true }
        byteCounts[id] = min(max(0, fields["bytes"]?.integer ?? 0), 1 << 52)
        if goals[id] == nil, time > 0 { goals[id] = time }
        return goals[id].map { fields["restorable"]?.integer ?? 0 > $0 } == true
    }
}

extension RemoteCluster {
    /// Returns why the archive lacks the present data; nil if it has them, or if the cluster has no archive.
    func awaitArchive(forSeconds seconds: Int, _ reporter: any Reporter) throws -> String? {
        var wait = ArchiveWait(self)
        let (late, _) = try wait.run(forSeconds: seconds, isPatient: true, reporter) { try survey().owners }
        guard let cause = late.map({ $0.failure?.description ?? $0.info["archive_error"] }).max() else { return nil }
        return
            "The cluster serves all slots, but its archive still lacks the data of \(late.names). If these nodes are lost, "
            + "their slots return to an earlier time.\(cause.isEmpty ? "" : " " + cause)\(cause.isEmpty || cause.hasSuffix(".") ? "" : ".")"
    }
}

extension RemoteCluster {
    /// Lets the nodes continue the archive of a lost cluster from now on.
    func adoptArchive(on nodes: [Survey.Node]) throws {
        let facts = try RecoveryFacts(of: nodes, in: self)
        for node in nodes {
            let time: [any RequestWord] = facts.nodes.contains(node.id) ? [Int(facts.logicalTime)] : []
            try connection(to: node).call(Request(["CLUSTER", "RECOVERY", "ADOPT"] + time))
        }
    }
}
