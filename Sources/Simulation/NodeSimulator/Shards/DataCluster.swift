// A simulated cluster with data. Each node has the real state machine and a real engine.
//
// Replication is simulated: a replica needs some time to connect, and then gets random parts of the changes that it
// lacks. Clients append numbers to lists, and a write is acknowledged when the write quorum has it.

internal import ApusCluster
internal import ApusSimulator

/// Not thread-safe.
final class DataCluster {
    struct Write {
        let key: ListKey
        let number: Int
        /// The length of the primary's log with this write.
        let position: Int
        let time: Moment
    }

    struct Process {
        var data: DataNode
        /// Counts the starts of the process.
        var incarnation = 0
        /// The number of the state machine's effects that `data` has carried out.
        var effectCount = 0
        var reportedOffset: Int?
        /// The primary from which this replica copies.
        var source: Int?
        /// When this replica, which has lost its source, gets the data of its primary.
        var connectsAt: Moment?
        /// The length of the source's log at that time. A replica counts as synchronized from there on.
        var catchUpCount = 0
        /// The number of changes that this replica has confirmed to its source.
        var confirmedCount = 0
        var confirmationLimit = Int.max
        /// Whether a replica has connected to this primary. It does not notice at once when the replica is cut off.
        var hasReplica = false
        /// The writes whose clients wait for replicas.
        var pending: [Write] = []
    }

    var simulation: Simulation
    var random: SeededGenerator
    let keys: [ListKey]
    let quorum: Int
    let nodeTimeout: Duration
    private(set) var processes: [Process]
    /// The pairs of nodes that cannot replicate or migrate, apart from faults of the bus. The smaller number is first.
    var dataCuts: [[Int]] = []
    /// The acknowledged writes.
    var acknowledged: [Write] = []
    /// The node that has last acknowledged a write.
    var lastWriter: Int?
    /// The number of lines that the nodes have logged. Each step of a hand-over logs one.
    private(set) var logLineCount = 0
    /// The first moment at which two nodes would have run a write to one key.
    private(set) var doubleOwnership: String?
    /// The effects of the autopilot, which the owner of this cluster takes and carries out.
    var requests: [(node: Int, effect: ClusterEffect)] = []
    /// Nil if clients send only single writes.
    var transactions: SimulatedTransactions?
    var archive: SimulatedArchive?
    private var writeCount = 0

    init(_ simulation: Simulation, keys: [ListKey], quorum: Int, nodeTimeout: Duration, random: SeededGenerator) {
        var random = random
        processes = (0..<simulation.nodeCount).map { _ in Process(data: DataNode(keys: keys, history: random.next())) }
        (self.simulation, self.random) = (simulation, random)
        (self.keys, self.quorum, self.nodeTimeout) = (keys, quorum, nodeTimeout)
    }

    subscript(number: Int) -> DataNode { processes[number].data }

    var awake: [Int] { simulation.running.filter { !simulation.isPaused($0) } }

    func replicas(of primary: Int) -> [Int] { simulation.running.filter { processes[$0].source == primary } }

    /// Whether both nodes run, and data get from one to the other.
    func canExchangeData(_ one: Int, _ other: Int) -> Bool {
        let awake = awake
        return awake.contains(one) && awake.contains(other) && !dataCuts.contains([min(one, other), max(one, other)])
    }

    /// Lets some time pass, replicates, and sends one write.
    func step(_ duration: Duration) {
        simulation.run(for: duration)
        let awake = awake
        for number in awake { carryOutEffects(of: number) }
        archive?.disturbClocks(of: awake, in: self)
        checkOwnership(among: awake)
        for number in awake { replicate(number, among: awake) }
        for number in awake { release(number) }
        write(to: awake)
        guard let transactions else { return }
        transactions.step(in: self, awake: awake)
        for number in awake { reportPosition(of: number) }
    }

    // MARK: Processes

    func crash(_ number: Int) {
        if Bool.random(using: &random) { simulation.crash(number) } else { simulation.losePower(number) }
        processes[number] = Process(data: self[number], incarnation: processes[number].incarnation + 1)
        for replica in replicas(of: number) { processes[replica].source = nil }
    }

    /// The files of a node: nodes.conf, and the log of its changes.
    struct Folder {
        var disk = Simulation.Disk()
        var log: [DataNode.Change] = []
    }

    func folder(of number: Int) -> Folder { Folder(disk: simulation.disk(of: number), log: self[number].log) }

    /// Replaces the files of a process that has ended.
    func replaceFolder(of number: Int, with folder: Folder, isClone: Bool = false) {
        simulation.replaceDisk(of: number, with: folder.disk, isClone: isClone)
        processes[number].data = DataNode(keys: keys, history: 0, log: folder.log)
    }

    /// Starts a process again, with all of its log as with `appendfsync always`, or else with a random prefix.
    func restart(_ number: Int, keepingAllData: Bool) {
        let log = self[number].log
        let savedCount = keepingAllData ? log.count : max(0, .random(in: -log.count...log.count, using: &random))
        processes[number].data = DataNode(keys: keys, history: random.next(), log: Array(log[..<savedCount]))
        simulation.start(number)
        let loaded = SlotSet(keys.filter { !self[number].list($0).isEmpty }.map(\.slot))
        simulation.administer(number) { state, now in
            state.yieldAfterRestart(trustsFiles: keepingAllData)
            state.keysWereLoaded(of: loaded, at: now)
        }
        simulation.handle(
            .loaded(history: log[..<savedCount].last?.history ?? 0, offset: UInt64(savedCount)),
            on: number
        )
    }

    /// Gives the engine the decisions of the state machine, and the state machine the position of the data.
    func carryOutEffects(of number: Int) {
        let data = self[number]
        data.advance(to: simulation.time(of: number))
        while processes[number].effectCount < simulation.effects(of: number).count {
            let effects = simulation.effects(of: number)[processes[number].effectCount...]
            processes[number].effectCount += effects.count
            for effect in effects { data.adopt(effect, of: simulation[number]) }
            for effect in effects {
                switch effect {
                case .startPromotion: (data.history, processes[number].reportedOffset) = (random.next(), nil)
                case .becomeReplica:
                    processes[number] = Process(
                        data: data,
                        incarnation: processes[number].incarnation,
                        effectCount: processes[number].effectCount
                    )
                case .pauseWrites: simulation.handle(.writesPaused(at: UInt64(data.log.count)), on: number)
                case .forgetConfirmations: for replica in replicas(of: number) { processes[replica].source = nil }
                case .limitConfirmations(let offset): processes[number].confirmationLimit = offset.map(Int.init) ?? .max
                case .export, .measureSlots, .sizeSlots: requests.append((number, effect))
                case .log(let level, let text):
                    logLineCount += 1
                    if level == .notice, text.hasPrefix("Autopilot:") { requests.append((number, effect)) }
                default: break
                }
                data.changeData(for: effect)
            }
        }
        reportPosition(of: number)
    }

    private func reportPosition(of number: Int) {
        guard processes[number].reportedOffset != self[number].log.count else { return }
        processes[number].reportedOffset = self[number].log.count
        simulation.handle(.history(self[number].history), on: number)
        simulation.handle(.changeOffset(UInt64(self[number].log.count)), on: number)
        simulation.handle(.replicationOffset(UInt64(self[number].log.count)), on: number)
    }

    // MARK: Replication

    /// Gives a replica a part of the changes that it lacks, and its primary a confirmation.
    private func replicate(_ number: Int, among awake: [Int]) {
        guard let source = primary(of: number, among: awake) else {
            return (processes[number].source, processes[number].connectsAt) = (nil, nil)
        }
        let continues = self[source].continues(self[number].log)
        if processes[number].source != source || !continues {
            processes[number].source = nil
            let knowsEpoch = simulation[number].shardEpoch >= simulation[source].shardEpoch
            guard knowsEpoch || quorum == 0 || !simulation[number].decidesByMajority,
                simulation[source].replicaRoster.admits(simulation.claim(of: number)),
                hasConnected(number, needsSnapshot: !continues)
            else { return }
            connect(number, to: source, needsSnapshot: !continues)
        }
        let data = self[number]
        if Bool.random(using: &random) {
            processes[number].confirmedCount = min(data.log.count, processes[number].confirmationLimit)
        }
        let missing = self[source].log[data.log.count...]
        for change in missing.prefix(.random(in: 0...missing.count, using: &random)) {
            guard data.apply(change) else { break }
        }
        reportPosition(of: number)
        guard data.log.count >= processes[number].catchUpCount, simulation[number].myself.isReplica else { return }
        simulation.handle(.upToDate(simulation.time(of: number)), on: number)
    }

    private func connect(_ number: Int, to source: Int, needsSnapshot: Bool) {
        if needsSnapshot {
            processes[number].data = DataNode(keys: keys, history: 0, log: self[source].log)
            self[number].advance(to: simulation.time(of: number))
            // The new engine needs the current slot map, role and lease.
            let effects = simulation.effects(of: number).filter { $0 != .publishSlotMap } + [.publishSlotMap]
            for effect in effects { self[number].adopt(effect, of: simulation[number]) }
        }
        self[number].history = self[source].history
        (processes[number].source, processes[number].confirmedCount) = (source, 0)
        (processes[number].catchUpCount, processes[number].reportedOffset) = (self[source].log.count, nil)
        processes[source].hasReplica = true
    }

    /// Gives each replica all changes that it lacks.
    func catchUpReplicas() {
        for (replica, process) in processes.enumerated() {
            guard let source = process.source else { continue }
            for change in self[source].log[self[replica].log.count...] { self[replica].apply(change) }
        }
    }

    /// Whether the time has passed that a replica needs to connect. It keeps its old data until then.
    private func hasConnected(_ number: Int, needsSnapshot: Bool) -> Bool {
        let longest = needsSnapshot ? Int64(nodeTimeout / .milliseconds(1)) * 2 : 50
        let time =
            processes[number].connectsAt ?? simulation.now
            + .milliseconds(Int64.random(in: 0...longest, using: &random))
        processes[number].connectsAt = time > simulation.now ? time : nil
        return processes[number].connectsAt == nil
    }

    /// Returns the primary that a replica can copy from.
    private func primary(of number: Int, among awake: [Int]) -> Int? {
        guard let index = simulation[number].myself.replicaOf else { return nil }
        let (id, ip) = (simulation[number].nodes[index].id, simulation[number].nodes[index].ip)
        guard let source = simulation.number(at: ip), awake.contains(source), simulation[source].myself.id == id,
            simulation[source].myself.isPrimary,
            !simulation[source].isYielding, canExchangeData(source, number)
        else { return nil }
        return source
    }

    /// The number of changes that each connected replica with a say in the quorum has confirmed, greatest first.
    func confirmations(to primary: Int) -> [Int] {
        let confirmations = replicas(of: primary).map { number in
            let process = processes[number]
            let count = process.confirmedCount >= process.catchUpCount ? process.confirmedCount : 0
            return (claim: simulation.claim(of: number), offset: Int64(count))
        }
        return simulation[primary].replicaRoster.offsets(among: confirmations).map(Int.init)
    }

    /// Whether the write quorum of a primary has so many of its changes.
    func isConfirmed(_ count: Int, on primary: Int) -> Bool {
        quorum == 0 || confirmations(to: primary).dropFirst(quorum - 1).first ?? -1 >= count
    }

    // MARK: Clients

    /// Appends the next number to a list, on the first node that accepts it.
    private func write(to awake: [Int]) {
        guard let key = keys.randomElement(using: &random) else { return }
        writeCount += 1
        let command = "RPUSH \(key.name) \(writeCount)"
        for number in awake.shuffled(using: &random) {
            // A real primary replies NOREPLICAS until its replicas have connected.
            guard quorum == 0 || processes[number].hasReplica, self[number].accepts(command) else { continue }
            let write = Write(key: key, number: writeCount, position: self[number].log.count, time: simulation.now)
            processes[number].pending.append(write)
            reportPosition(of: number)
            return release(number)
        }
    }

    /// Acknowledges the writes that enough replicas have confirmed. With a quorum, a node drops its pending writes
    /// without acknowledging them if it has lost its lease.
    private func release(_ number: Int) {
        guard let first = processes[number].pending.first else { return }
        guard quorum == 0 || !self[number].hasLeaseEnded else { return processes[number].pending = [] }
        let counts = confirmations(to: number)
        let limit = quorum == 0 ? Int.max : counts.count < quorum ? 0 : counts[quorum - 1]
        if first.position <= limit { lastWriter = number }
        acknowledged += processes[number].pending.prefix { $0.position <= limit }
        processes[number].pending.removeAll { $0.position <= limit }
    }

    private func checkOwnership(among awake: [Int]) {
        guard doubleOwnership == nil else { return }
        var owners: [Int: Int] = [:]
        for number in awake {
            for key in self[number].writableKeys {
                guard let other = owners.updateValue(number, forKey: key.slot) else { continue }
                doubleOwnership =
                    "\(simulation.now): the nodes \(other) and \(number) both accept writes to \(key.name)"
            }
        }
    }
}
