// The server's part of CLUSTER EVERYWHERE in the simulator: a node saves its entries, and applies them without failure.

import ApusCluster
import ApusCoordination

extension Simulation {
    /// The answers leave with the effects of the node's next event, as they would after a worker has done its part.
    mutating func adoptSharedTable(of number: Int) {
        guard let table = nodes[number].state?.sharedTable else { return }
        let time = time(of: number)
        nodes[number].disk.shared = table.file
        nodes[number].state?.noteApplied(table.entries.map { SharedOutcome(of: $0) }, at: time)
    }
}
