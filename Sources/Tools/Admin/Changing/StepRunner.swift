// Carries out the steps of a plan. Each step looks at the nodes first, and does only what is missing.

internal import ApusCluster
internal import ApusCoordination
internal import ApusLink
internal import ApusProtocol

struct StepRunner {
    private let cluster: RemoteCluster
    private let reporter: any Reporter
    /// The members and the newcomers as they were when the plan was made.
    private var nodes: [NodeID: Survey.Node]
    private var mover: SlotMover
    private var newReplicas: [NodeID] = []

    private static let patienceSeconds = 60

    init(_ cluster: RemoteCluster, nodes: [NodeID: Survey.Node], steps: [PlanStep], _ reporter: any Reporter) {
        (self.cluster, self.nodes, self.reporter) = (cluster, nodes, reporter)
        let total = steps.reduce(0) { sum, step in
            if case .move(let slots, _, _) = step { sum + slots.count } else { sum }
        }
        mover = SlotMover(cluster, slotCount: total, reporter)
    }

    mutating func run(_ step: PlanStep) throws {
        switch step {
        case .meet(let ids): try meet(ids)
        case .assign(let slots, let owner): try assign(slots, to: try present(owner))
        case .replicate(let replica, let primary): try replicate(replica, of: primary)
        case .move(let slots, _, let target): try mover.move(slots, to: target)
        case .failOver(let replica): try promote(replica)
        case .forget(let id): try forget(id)
        }
    }

    /// Waits until all nodes agree, and new replicas have their data.
    func settle(awaiting replicas: [NodeID]) throws {
        for id in Set(replicas + newReplicas).sorted() where nodes[id] != nil { try waitForLink(of: id) }
        var objection: String?
        _ = try poll(forSeconds: Self.patienceSeconds) {
            objection = try cluster.survey().objection
            return objection == nil
        }
        if let objection { throw AdminError("\(objection) `apus cluster check` tells more.") }
    }

    /// Asks a node again, and makes sure that it is still the same one.
    func present(_ id: NodeID) throws -> Survey.Node {
        guard let address = nodes[id]?.address else { throw AdminError("The node \(id) is no member of the cluster.") }
        let node = try cluster.ask(address)
        guard node.id == id else { throw AdminError("Another node than before answers at \(address).") }
        return node
    }

    // MARK: Members

    private func meet(_ ids: [NodeID]) throws {
        let working = nodes.values.filter(\.isUp).sorted { $0.address < $1.address }
        guard let host = working.first(where: { !ids.contains($0.id) }) ?? working.first else { return }
        // Nodes that begin with different epochs have no collisions to resolve. Only a node that is alone accepts one.
        if working.allSatisfy({ $0.view.count == 1 && $0.line.slots.count < slotCount }) {
            for (rank, node) in working.enumerated() {
                _ = try cluster.connection(to: node).attempt("CLUSTER", "SET-CONFIG-EPOCH", rank + 1)
            }
        }
        var pairs = working.filter { ids.contains($0.id) && $0.id != host.id }.map { (host, $0) }
        var watch = MeetingWatch(cluster)
        for round in 0..<Self.patienceSeconds / 2 {
            let asked = pairs
            for (node, other) in pairs {
                let port = other.line.address.port
                try cluster.connection(to: node).call("CLUSTER", "MEET", other.ip, port, other.line.busPort)
            }
            // Gossip is given two seconds. Then the nodes that are still strangers meet directly.
            let haveMet = try poll(forSeconds: 2) {
                let now = try concurrently(working, { [self] in try present($0.id) }).map { try $0.get() }
                pairs = Survey.strangers(among: now)
                return pairs.isEmpty
            }
            if haveMet { return }
            let failed = asked.filter { node, other in pairs.contains { $0.id == node.id && $1.id == other.id } }
            try watch.check(failed)
            guard round % 5 == 1, let (node, other) = failed.first else { continue }
            reporter.note("Waiting for \(node.address) to meet \(other.address) on the bus port \(other.line.busPort).")
        }
        guard let (node, other) = pairs.first else { return }
        throw AdminError(
            "\(node.address) cannot meet \(other.address). Check that it reaches the bus port \(other.line.busPort), "
                + "and that both have the same `cluster-secret` and `tls-cluster`."
        )
    }

    private mutating func forget(_ id: NodeID) throws {
        let survey = try cluster.survey()
        defer { nodes[id] = nil }
        guard let node = survey[id] else { return }
        guard node.line.slots.isEmpty else {
            throw AdminError("\(node.address) owns slots again. Run the command again.")
        }
        if let primary = node.line.primary.flatMap({ survey[$0] }), !primary.isUp, !primary.line.slots.isEmpty {
            throw AdminError(
                "\(primary.address) does not answer any more, so \(node.address) may have the last copy of its keys, and stays."
            )
        }
        if node.isUp { try cluster.waitForArchive(of: node, reporter) }
        // A second run must find the node in the cluster and the cluster through the entry, so the order differs.
        // The node keeps its id until it is forgotten. The members drop its address, so only the id still names it.
        if node.isUp, node.address != cluster.entry { try reset(node, "SOFT") }
        for other in survey.witnesses where other.id != id {
            // Only Apus has this form, which also reaches the members that are down when they return.
            _ = try cluster.connection(to: other).attempt("CLUSTER", "FORGET", id, "EVERYWHERE")
            try insist(on: ["CLUSTER", "FORGET", id], at: other) { ErrorKind($0) == .unknownNode }
        }
        if node.isUp { try reset(node, "HARD") }
    }

    private func reset(_ node: Survey.Node, _ kind: String) throws {
        // With seeds, the node would join again at once. Only Apus has the setting.
        _ = try cluster.connection(to: node).attempt("CONFIG", "SET", "cluster-seeds", "")
        do { try insist(on: ["CLUSTER", "RESET", kind], at: node) } catch let error as AdminError
            where error.cause == .connection
        {
            // The reset makes the node a primary without replicas. With a write quorum, Apus 1.0.0 drops the reply.
            let present = try cluster.ask(node.address)
            guard present.view.count == 1, kind == "SOFT" || present.id != node.id else { throw error }
        }
        cluster.noteReset(of: node.id)
    }

    /// Repeats a request for some seconds, because a node refuses it until news has reached it, or its keys are deleted.
    func insist(
        on request: Request,
        at node: Survey.Node,
        ignoring isHarmless: (String) -> Bool = { _ in false }
    ) throws {
        let connection = try cluster.connection(to: node)
        var reply = Reply.null
        _ = try poll(forSeconds: 15) {
            reply = try connection.pipeline([request])[0]
            if reply.error.map(isHarmless) == true { reply = .null }
            return reply.error == nil || reply.errorKind == .noPermission
        }
        _ = try connection.checked(reply, of: request)
    }

    // MARK: Slots and roles

    private func assign(_ slots: SlotSet, to node: Survey.Node) throws {
        let connection = try cluster.connection(to: node)
        let missing = slots.subtracting(node.line.slots)
        // The node may remember an owner that has given the slots up.
        let stale = node.view.reduce(into: SlotSet()) { $0.formUnion($1.slots.intersection(missing)) }
        if !stale.isEmpty {
            // The plan may be minutes old. A node that has got the slots since then would delete their keys.
            if let owner = try cluster.survey().owners.first(where: { $0.line.slots.overlaps(stale) }) {
                throw AdminError(
                    "\(owner.address) owns \(owner.line.slots.intersection(stale).summary) by now. Run the command again."
                )
            }
            try connection.call(Request(["CLUSTER", "DELSLOTS"] + Array(stale)))
        }
        if !missing.isEmpty { try connection.call(Request(["CLUSTER", "ADDSLOTS"] + Array(missing))) }
        if !stale.isEmpty { try connection.call("CLUSTER", "BUMPEPOCH") }
    }

    private mutating func replicate(_ id: NodeID, of primary: NodeID) throws {
        let node = try present(id)
        guard node.line.slots.isEmpty else {
            throw AdminError("\(node.address) owns slots, so it cannot become a replica.")
        }
        if node.line.primary != primary { try insist(on: ["CLUSTER", "REPLICATE", primary], at: node) }
        newReplicas.append(id)
    }

    func waitForLink(of id: NodeID) throws {
        var node = try present(id)
        // A synchronization may take any time. Only the time without one is limited.
        while !node.isPrimary, !node.isLinked {
            reporter.update(Progress(title: "Waiting for the replica \(node.address)", done: 0, total: nil, unit: ""))
            var hasSynced = false
            let isDone = try poll(forSeconds: 20) {
                node = try present(id)
                hasSynced = node.info["master_sync_in_progress"] == "1" || node.info["loading"] == "1"
                return node.isPrimary || node.isLinked
            }
            guard isDone || hasSynced else {
                throw AdminError(
                    "The replica \(node.address) gets no link to its primary. Its log has the reason, such as a missing `masterauth`."
                )
            }
        }
    }

    private func promote(_ id: NodeID) throws {
        for round in 0..<3 {
            let survey = try cluster.survey()
            guard let node = survey[id], let primary = node.line.primary.flatMap({ survey[$0] }) else { return }
            // A forced failover may lose writes, so it needs a plan that has said so.
            let isForced = !primary.isUp && nodes[primary.id]?.isUp != true
            // A primary that only this program cannot reach still serves clients, and can hand over without a loss.
            if isForced, round == 0, node.isLinked,
                try cluster.connection(to: node).attempt("CLUSTER", "FAILOVER").error == nil,
                try poll(forSeconds: 8, { try present(id).isPrimary })
            {
                return
            }
            if !isForced {
                _ = try cluster.connection(to: primary)
                try waitForLink(of: id)
            }
            if try present(id).isPrimary { return }
            try cluster.connection(to: node).call(
                isForced ? ["CLUSTER", "FAILOVER", "FORCE"] : ["CLUSTER", "FAILOVER"]
            )
            let hasTakenOver = try poll(forSeconds: 8) {
                try present(id).isPrimary && (isForced || !present(primary.id).isPrimary)
            }
            if hasTakenOver { return }
        }
        guard try !present(id).isPrimary else { return }
        throw AdminError(
            "\(try present(id).address) has not won the election. It needs the votes of most primaries; its log tells more."
        )
    }
}

extension Survey {
    /// Why the last change has not reached all nodes yet; nil if it has.
    fileprivate var objection: String? {
        let (witnesses, isComplete) = (witnesses, uncoveredSlots.isEmpty && owners.allSatisfy(\.isUp))
        if uncoveredSlots.isEmpty, case let dissenters = dissenters, !dissenters.isEmpty {
            return "The slot map of \(dissenters.names) still differs."
        }
        let roles = Dictionary(witnesses.map { ($0.id, $0.line.primary) }) { $1 }
        if let late = witnesses.first(where: {
            $0.view.contains { line in roles[line.id].map { $0 != line.primary } ?? false }
        }) {
            return "\(late.address) does not know the new roles yet."
        }
        guard isComplete, let down = witnesses.first(where: { $0.clusterInfo["cluster_state"] != "ok" }) else {
            return nil
        }
        return "The cluster is still down for \(down.address)."
    }
}
