// Checks the data of a simulated cluster that has recovered.

internal import ApusCluster
internal import ApusSimulator

extension DataCluster {
    /// Without a quorum, a write may be lost if it came at most this long before a failure began, or later.
    private static let longestLag = Duration.seconds(1)

    /// Finds keys that are not served, lost writes, and nodes with other data than they should have. `start` is the
    /// time when the last episode began.
    func check(since start: Moment) -> [String] {
        for number in awake { carryOutEffects(of: number) }
        catchUpReplicas()
        var lists: [(key: ListKey, numbers: [Int])] = []
        let findings = keys.flatMap { key in
            guard let owner = awake.first(where: { self[$0].accepts("EXISTS \(key.name)") }) else {
                return ["no node serves \(key.name)"]
            }
            lists.append((key, self[owner].list(key)))
            return checkWrites(to: key, on: owner, since: start) + checkCopies(of: key, on: owner)
        }
        // Without a quorum, transactions must only leave no record behind.
        return findings + (quorum > 0 ? (transactions?.check(lists) ?? []) + (archive?.check(self) ?? []) : [])
    }

    /// Whether a node waits for no hand-over, and has caught up if it is a replica.
    func isSettled(_ number: Int) -> Bool {
        guard !simulation[number].hasUndecidedHandOvers else { return false }
        guard simulation[number].myself.isReplica else { return true }
        let process = processes[number]
        return process.source.map {
            self[$0].continues(process.data.log) && process.confirmedCount >= process.catchUpCount
        } ?? false
    }

    /// The answer of `/readyz`.
    func isReady(_ number: Int) -> Bool {
        simulation[number].obstacleToReadiness == nil
            && (simulation[number].myself.isPrimary || processes[number].source != nil)
    }

    private func checkWrites(to key: ListKey, on owner: Int, since start: Moment) -> [String] {
        let numbers = Set(self[owner].list(key))
        let isLost = { (write: Write) in write.key == key && !numbers.contains(write.number) }
        let lost = acknowledged.filter { isLost($0) && (quorum > 0 || $0.time + Self.longestLag < start) }
        acknowledged.removeAll(where: isLost)
        return lost.prefix(1).map { "\($0.time): the write \($0.number) to \(key.name) is lost on node \(owner)" }
    }

    private func checkCopies(of key: ListKey, on owner: Int) -> [String] {
        let list = self[owner].list(key)
        return awake.filter { $0 != owner }.compactMap { other in
            let copy = self[other].list(key)
            guard processes[other].source == owner else {
                return copy.isEmpty ? nil : "node \(other) has the orphaned key \(key.name)"
            }
            return copy == list ? nil : "node \(other) has other data than its primary \(owner): \(copy), \(list)"
        }
    }
}
