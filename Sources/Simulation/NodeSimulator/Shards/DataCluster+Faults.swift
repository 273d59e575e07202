// Begins and ends the faults of a simulated cluster with data.

internal import ApusSimulator

extension DataCluster {
    /// - Parameter companion: the node that shares an isolation.
    func strike(_ number: Int, with fault: Episode.Fault, companion: Int, keepingAllData: Bool) {
        let others = (0..<simulation.nodeCount).filter { $0 != number }
        switch fault {
        case .crash: crash(number)
        case .restart:
            crash(number)
            restart(number, keepingAllData: keepingAllData)
        case .stop: simulation.pause(number)
        case .isolation: isolate([number], includingData: true)
        case .isolationWithCompanion: isolate([number, companion], includingData: true)
        case .busCut: isolate([number], includingData: false)
        case .mute: for other in others { simulation.cut(from: number, to: other) }
        case .deaf: for other in others { simulation.cut(from: other, to: number) }
        case .randomCuts:
            for other in others {
                if Bool.random(using: &random) { simulation.cut(from: number, to: other) }
                if Bool.random(using: &random) { simulation.cut(from: other, to: number) }
                if Bool.random(using: &random) { dataCuts.append([min(number, other), max(number, other)]) }
            }
        }
    }

    func isolate(_ group: [Int], includingData: Bool) {
        for number in group {
            for other in 0..<simulation.nodeCount where !group.contains(other) {
                simulation.cut(from: number, to: other)
                simulation.cut(from: other, to: number)
                if includingData { dataCuts.append([min(number, other), max(number, other)]) }
            }
        }
    }

    /// - Parameter absent: the nodes that do not start.
    func endFaults(keepingAllData: Bool, except absent: Set<Int> = []) {
        simulation.heal()
        dataCuts = []
        for number in 0..<simulation.nodeCount where !absent.contains(number) {
            simulation.resume(number)
            if !simulation.running.contains(number) { restart(number, keepingAllData: keepingAllData) }
        }
    }
}
