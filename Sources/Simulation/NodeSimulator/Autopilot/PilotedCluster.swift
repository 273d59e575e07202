// A simulated cluster with data whose servers carry out the effects of the autopilot.

internal import ApusCluster
internal import ApusCoordination
internal import ApusProtocol
internal import ApusSimulator

/// Not thread-safe.
final class PilotedCluster {
    let data: DataCluster
    /// The nodes that have not started yet, are dead for good, or have left.
    var absent: Set<Int>
    /// The sentences that the autopilot has logged.
    private(set) var steps: [String] = []
    /// The slots below this one have ten times the memory of the others; 0 if no slot has any.
    var heavySlotCount = 0
    /// The `maxmemory` of the nodes that have one.
    var memoryLimits: [Int: Int] = [:]
    /// The first move whose slots did not fit into its target.
    private(set) var overflow: String?
    private var migrations: [SimulatedMigration] = []
    /// For each node, the length of its log when its keys were counted, and whether it had any.
    private var keyReports: [Int: (incarnation: Int, logCount: Int, holdsKeys: Bool)] = [:]

    /// The last reports to each process. An unchanged one is not repeated, because that would only cost time.
    private var reported: [Int: (incarnation: Int, usage: NodeUsage, holdsKeys: Bool)] = [:]

    /// All nodes are absent at first.
    init(_ data: DataCluster) {
        self.data = data
        absent = Set(0..<data.simulation.nodeCount)
        for number in absent.sorted() { data.crash(number) }
    }

    var present: [Int] { (0..<data.simulation.nodeCount).filter { !absent.contains($0) } }
    var isMigrating: Bool { !migrations.isEmpty }

    func start(_ number: Int) {
        absent.remove(number)
        data.restart(number, keepingAllData: true)
    }

    func end(_ number: Int) {
        absent.insert(number)
        data.crash(number)
    }

    /// Sets a node's `maxmemory`, and waits until the coordinator can know it. Moves that were planned before do not count
    /// as an overflow, because only the server of their target can refuse them.
    func limitMemory(of number: Int, to byteCount: Int) {
        let earlier = overflow
        memoryLimits[number] = byteCount
        run(for: .milliseconds(500))
        overflow = earlier
    }

    func run(for limit: Duration, until isDone: () -> Bool = { false }) {
        let end = data.simulation.now + limit
        var stepCount = 0
        while data.simulation.now < end, data.simulation.violation == nil {
            data.step(.milliseconds(Int64.random(in: 1...(isMigrating ? 20 : 80), using: &data.random)))
            for index in migrations.indices { _ = migrations[index].advance(in: data) }
            migrations.removeAll(where: \.hasEnded)
            for (number, effect) in exchange(&data.requests, with: []) { carryOut(effect, of: number) }
            data.awake.forEach(report)
            stepCount += 1
            if stepCount % 10 == 0, isDone() { return }
        }
    }

    private func carryOut(_ effect: ClusterEffect, of number: Int) {
        switch effect {
        case .log(_, let text): steps.append(text)
        case .export(let request):
            reported[number] = nil
            guard let target = data.awake.first(where: { data.simulation[$0].myself.id == request.target }) else {
                return
            }
            let size = request.ranges.slots.ranges.reduce(0) { $0 + byteCount(of: $1) }
            if let room = freeBytes(on: target), size > room {
                overflow = overflow ?? "node \(target) gets \(size) bytes, but has room for \(room)"
            }
            migrations.append(SimulatedMigration(request.ranges.slots, from: number, to: target, in: data))
        case .measureSlots, .sizeSlots:
            var costs = SlotCosts()
            costs.bytes = (0..<slotCount).map { Double(byteCount(of: $0..<$0 + 1)) }
            guard data.simulation.running.contains(number) else { return }
            data.simulation.administer(number) { state, now in state.noteCosts(costs, at: now) }
        default: break
        }
    }

    func byteCount(on number: Int) -> Int {
        data.simulation[number].myself.slots.ranges.reduce(0) { $0 + byteCount(of: $1) }
    }

    private func freeBytes(on number: Int) -> Int? { memoryLimits[number].map { max(0, $0 - byteCount(on: number)) } }

    private func byteCount(of slots: Range<Int>) -> Int {
        heavySlotCount == 0 ? 0 : (slots.count + 9 * slots.clamped(to: 0..<heavySlotCount).count) << 13
    }

    private func report(_ number: Int) {
        var usage = NodeUsage()
        (usage.dataBytes, usage.isMigrating) = (
            byteCount(on: number), migrations.contains { $0.occupies(number, in: data) }
        )
        usage.freeBytes = freeBytes(on: number)
        let (incarnation, logCount) = (data.processes[number].incarnation, data[number].log.count)
        if keyReports[number].map({ ($0.incarnation, $0.logCount) != (incarnation, logCount) }) ?? true {
            keyReports[number] = (incarnation, logCount, data.keys.contains { data[number].has($0) })
        }
        let holdsKeys = keyReports[number]?.holdsKeys == true
        guard reported[number].map({ $0 != (incarnation, usage, holdsKeys) }) ?? true else { return }
        reported[number] = (incarnation, usage, holdsKeys)
        data.simulation.administer(number) { state, _ in state.noteUsage(usage) }
        data.simulation.handle(.holdsKeys(holdsKeys), on: number)
    }
}
