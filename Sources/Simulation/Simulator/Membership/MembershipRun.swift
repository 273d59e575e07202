// A seeded simulation of what happens every day under a supervisor: two clusters share a network, and one of them
// suffers an incident. `MembershipRun+Incidents` plays these.

import ApusCluster
import ApusProtocol

/// Two clusters never merge by themselves, no node drops the last copy of a key, and clients find all keys afterwards.
///
/// The first cluster has the primaries 0, 1 and 2. The nodes 3 and 4 are replicas of node 0, and node 5 is one of
/// node 1. The second cluster has the primaries 6 and 7. Node 8 belongs to neither.
public struct MembershipRun {
    public enum Incident: CaseIterable, Sendable {
        case emptyRestart
        /// A primary dies, and only a replica that has restarted can replace it.
        case replicaRestart
        case addressReusedByMember, addressReusedByStranger, addressReusedByOtherCluster
        case reset
        case forget
        case failoverWithOpenSlot
    }

    static let stranger = 8
    /// One slot of each primary of the first cluster. Both clusters have two keys in each.
    static let usedSlots = [100, 6000, 12000]

    public internal(set) var cluster: Simulation
    var stores: KeyStores
    var random: SeededGenerator
    let nodeTimeout: Duration
    let isClassic: Bool
    /// The nodes of the two clusters.
    var members = [[0, 1, 2, 3, 4, 5], [6, 7]]
    /// The ids that the nodes of each cluster may know, and the nodes that may know no other.
    var allowedIDs: [Set<NodeID>] = []
    var loners = [stranger]
    private let incident: Incident
    private var merge: String?

    /// - Parameters:
    ///   - incident: by default, the seed chooses it.
    ///   - usesClassicMembership: whether the nodes follow the rules of Valkey, and replicas those of Redis.
    public init(seed: UInt64, incident: Incident? = nil, usesClassicMembership: Bool = false) {
        random = SeededGenerator(seed: seed ^ 0x6d65_6d62)
        self.incident = incident ?? Incident.allCases[Int(seed % UInt64(Incident.allCases.count))]
        let nodeTimeout = Duration.seconds(Int.random(in: 1...2, using: &random))
        (self.nodeTimeout, isClassic) = (nodeTimeout, usesClassicMembership)
        cluster = Simulation(seed: seed, nodeCount: 9, nodeTimeout: nodeTimeout) { _, configuration in
            configuration.allowsReplicaMigration = false
            configuration.blacklistTime = .seconds(4)
            configuration.usesClassicMembership = usesClassicMembership
        }
        stores = KeyStores(nodeCount: 9, checksIdentity: !usesClassicMembership)
    }

    /// Returns the first failure; nil if there was none.
    public mutating func run() -> FaultRun.Failure? {
        guard form() else { return failure("the clusters did not form") }
        play(incident)
        run(for: .seconds(30) + nodeTimeout * 10) { $0.complaint == nil }
        guard let finding = brokenRule ?? complaint else { return nil }
        return failure("\(incident): \(finding)")
    }

    private mutating func form() -> Bool {
        for (home, primaries) in [[0, 1, 2], [6, 7]].enumerated() {
            for (place, number) in primaries.enumerated() {
                let share = slotCount * place / primaries.count..<slotCount * (place + 1) / primaries.count
                cluster.administer(number) { state, now in try? state.addSlots(Array(share), at: now) }
                let slots = Self.usedSlots.filter(share.contains)
                stores[number] = Set(keys(of: home).filter { slots.contains($0.slot) })
            }
            for number in members[home].dropFirst() { try? cluster.meet(primaries[0], number) }
            allowedIDs.append(Set(members[home].map { cluster[$0].myself.id }))
        }
        run(for: .seconds(60)) { $0.members.allSatisfy($0.isServing) }
        for (replica, primary) in [(3, 0), (4, 0), (5, 1)] {
            let id = "\(cluster[primary].myself.id)"
            cluster.administer(replica) { state, now in try? state.replicate(id, hasKeys: false, at: now) }
        }
        run(for: .seconds(60)) { $0.complaint == nil }
        return complaint == nil
    }

    /// Runs until the time is over, `isDone` is true, or a rule is broken.
    mutating func run(for limit: Duration, until isDone: (MembershipRun) -> Bool = { _ in false }) {
        let end = cluster.now + limit
        var stepCount = 0
        while cluster.now < end, brokenRule == nil {
            cluster.run(for: .milliseconds(Int64.random(in: 1...300, using: &random)))
            stores.step(in: &cluster)
            checkBorders()
            stepCount += 1
            if stepCount % 4 == 0, isDone(self) { return }
        }
    }

    func keys(of home: Int) -> [KeyStores.Key] {
        Self.usedSlots.flatMap { slot in (0..<2).map { KeyStores.Key(cluster: home, slot: slot, number: $0) } }
    }

    func number(of id: NodeID?) -> Int? { cluster.running.first { cluster[$0].myself.id == id } }

    // MARK: Checks

    private var brokenRule: String? { cluster.violation?.description ?? merge ?? stores.loss }

    private mutating func checkBorders() {
        let groups = Array(zip(members, allowedIDs)) + loners.map { ([$0], []) }
        for (numbers, allowed) in groups {
            for number in numbers where cluster.running.contains(number) {
                let nodes = cluster[number].nodes
                let intruder = nodes.indices.first {
                    $0 != .myself && !nodes[$0].isInHandshake && !allowed.contains(nodes[$0].id)
                }
                guard let intruder, merge == nil else { continue }
                merge = "\(cluster.now): node \(number) has merged with \(nodes[intruder].id), which is no member"
            }
        }
    }

    /// Whether these nodes know each other as living members, in their present roles, and serve all slots.
    private func isServing(_ numbers: [Int]) -> Bool {
        numbers.allSatisfy { number in
            guard cluster.running.contains(number), cluster[number].health == .ok else { return false }
            let nodes = cluster[number].nodes
            return !cluster[number].hasUndecidedHandOvers
                && numbers.allSatisfy { other in
                    guard cluster.running.contains(other), let index = nodes.index(of: cluster[other].myself.id) else {
                        return false
                    }
                    return nodes[index].flags.isDisjoint(with: [.failed, .suspected, .withoutAddress])
                        && nodes[index].isPrimary == cluster[other].myself.isPrimary
                }
        }
    }

    /// The fault that an operator or a client would notice now; nil if all is well.
    private var complaint: String? {
        for (home, numbers) in members.enumerated() {
            guard isServing(numbers) else {
                return (["cluster \(home) does not serve"] + cluster.disagreements).joined(separator: "\n")
            }
            guard Set(numbers.map { cluster[$0].clusterID }).count == 1 || isClassic else {
                return "cluster \(home) has several ids"
            }
            for number in numbers where cluster[number].myself.isReplica {
                guard let source = stores.source(of: number, in: cluster), numbers.contains(source) else {
                    return "node \(number) does not copy its primary"
                }
            }
            let maps = Dictionary(uniqueKeysWithValues: numbers.map { ($0, cluster[$0].slotMap) })
            if let key = keys(of: home).first(where: { !isFound($0, from: numbers[0], maps) }) {
                return "a client does not find \(key)"
            }
        }
        return nil
    }

    /// Follows redirections, as a client does.
    private func isFound(_ key: KeyStores.Key, from first: Int, _ maps: [Int: SlotMap]) -> Bool {
        var (next, traits): (Int?, RequestTraits) = (first, [])
        for _ in 0..<5 {
            guard let present = next, let map = maps[present] else { return false }
            let hasKey = stores[present].contains(key)
            switch map.route(
                key.slot,
                traits,
                presence: { KeyPresence(distinctCount: 1, missingCount: hasKey ? 0 : 1) }
            ) {
            case .here: return hasKey
            case .moved(let index): (next, traits) = (number(of: map.endpoint(of: index)?.id), [])
            case .ask(let index): (next, traits) = (number(of: map.endpoint(of: index)?.id), .asking)
            default: return false
            }
        }
        return false
    }

    private func failure(_ finding: String) -> FaultRun.Failure {
        let names = cluster.running.map { "node \($0) is \(cluster[$0].myself.id)" }
        return FaultRun.Failure(finding: finding, trace: cluster.recentStory(400) + names)
    }
}
