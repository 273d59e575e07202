// Warns of a removal that leaves a shard with too few replicas.

internal import ApusCluster
internal import ApusLink

extension RemoteCluster {
    /// Returns a sentence for each shard that keeps no replica, or fewer than its writes need.
    func warnings(aboutRemoving leaving: [Survey.Node], _ survey: Survey) -> [String] {
        survey.owners.compactMap { primary in
            let working = ([primary] + survey.replicas(of: primary.id)).filter(\.isUp)
            let staying = working.filter { node in !leaving.contains { $0.id == node.id } }
            guard let first = staying.first, staying.count < working.count else { return nil }
            let needed = ["replica-write-quorum", "min-replicas-to-write"].compactMap { name in
                try? connection(to: first).call("CONFIG", "GET", name).fields[name]?.integer
            }
            let (count, neededCount) = (staying.count - 1, needed.max() ?? 0)
            let rest = count == 0 ? "without a replica" : "with \(counted(count, "replica"))"
            let start = "Warning: this leaves the shard of \(first.address) \(rest)."
            if count < neededCount {
                return "\(start) It refuses writes until it has \(counted(neededCount, "replica"))."
            }
            return count == 0 ? "\(start) If that node fails, its slots are down." : nil
        }
    }
}
