// The gateways of a `DataCluster`, and their links, which have its faults and random delays.

internal import ApusCluster
internal import ApusConfiguration
internal import ApusGateway
internal import ApusSimulator
internal import ApusSystem

final class DataGateways: SimulatedNetwork {
    private unowned let cluster: DataCluster
    /// Nil for a process that does not run.
    private(set) var workers: [SimulatedWorker?]
    private var links: [(entry: Int, owner: Int, link: SimulatedLink)] = []

    init(_ cluster: DataCluster) {
        self.cluster = cluster
        workers = cluster.processes.map { _ in nil }
    }

    deinit { for worker in workers { worker?.stop() } }

    /// Gives each process that has started a gateway, and ends those of the others.
    func followProcesses() {
        let running = cluster.simulation.running
        for number in workers.indices {
            let engine = running.contains(number) ? cluster[number].engine : nil
            guard workers[number]?.node !== engine else { continue }
            workers[number].take()?.stop()
            guard let engine else { continue }
            engine.configure { $0.replicaWriteQuorum = cluster.quorum }
            workers[number] = SimulatedWorker(
                cluster.simulation[number].myself.id,
                engine,
                in: self,
                seed: cluster.random.next()
            )
            if cluster.archive?.carriesClock == true { workers[number]?.clock = cluster[number].clock }
        }
    }

    /// Gives each node that is awake a turn, and moves the bytes of some links.
    func turn(_ awake: [Int]) {
        for number in awake { workers[number]?.turn() }
        for (entry, owner, link) in links {
            for (from, to) in link.directions where to.hasNews(from: from) && Bool.random(using: &cluster.random) {
                let receiver = to === link.entry ? entry : owner
                guard from.worker == nil ? awake.contains(receiver) : cluster.canExchangeData(entry, owner) else {
                    continue
                }
                to.receive(from: from)
            }
        }
        links.removeAll(where: \.link.hasEnded)
    }

    func connect(_ worker: SimulatedWorker, to node: NodeID, token: Poller.Token) -> SimulatedLink? {
        guard let entry = number(of: worker.id), let owner = number(of: node), let target = workers[owner],
            cluster.canExchangeData(entry, owner)
        else { return nil }
        links.append((entry, owner, SimulatedLink(from: worker, token: token, to: target)))
        return links.last?.link
    }

    func durability(of worker: SimulatedWorker) -> () -> Bool? {
        guard let number = number(of: worker.id) else { return { false } }
        let position = cluster[number].log.count
        return { [unowned cluster] in
            if position == 0 || cluster.isConfirmed(position, on: number) && !cluster[number].hasLeaseEnded {
                return true
            }
            return cluster[number].hasLeaseEnded || cluster.simulation[number].myself.isReplica ? false : nil
        }
    }

    private func number(of node: NodeID) -> Int? { workers.firstIndex { $0?.id == node } }
}
