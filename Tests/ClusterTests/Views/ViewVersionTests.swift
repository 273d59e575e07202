// Tests that the contents of CLUSTER NODES, SLOTS and SHARDS can be cached: a cached view always equals a fresh one.

import ApusProtocol
import ApusSimulator
import Testing

@testable import ApusCluster

@Suite struct `A view of the cluster` {
    /// The contents of CLUSTER SLOTS and SHARDS.
    private struct Shown: Equatable {
        let slots: [SlotRangeView]
        let shards: [ShardView]
    }

    @Test(arguments: 0..<4)
    func `is the same while its version is the same`(seed: UInt64) throws {
        var cluster = try formedCluster(seed: seed, nodeCount: 4, nodeTimeout: .seconds(1))
        var random = SeededGenerator(seed: seed)
        var caches = [NodesTextCache](repeating: NodesTextCache(), count: 4)
        var shown: [(version: ViewVersion, view: Shown)?] = [nil, nil, nil, nil]
        var repeats = 0

        for step in 0..<150 {
            disturb(&cluster, step, &random)
            cluster.run(for: .milliseconds(Int64.random(in: 10...200, using: &random)))
            for number in cluster.running {
                let state = cluster[number]
                let text = caches[number].text(of: state, for: ClientView())
                #expect(text == state.nodesText(for: ClientView()), "node \(number), seed \(seed), step \(step)")
                let version = try #require(state.viewVersion(offsets: true), "a settled state must have a version")
                let now = Shown(slots: state.slotRanges, shards: state.shards)
                if let known = shown[number], known.version == version {
                    repeats += 1
                    #expect(known.view == now, "node \(number), seed \(seed), step \(step)")
                }
                shown[number] = (version, now)
            }
        }

        #expect(repeats > 100, "otherwise the cache is useless")
    }

    private func disturb(_ cluster: inout Simulation, _ step: Int, _ random: inout SeededGenerator) {
        let number = Int.random(in: 0..<4, using: &random)
        guard step % 5 == 0, cluster.running.contains(number) else { return cluster.heal() }
        switch Int.random(in: 0..<5, using: &random) {
        case 0: cluster.partition([number])
        case 1: cluster.handle(.replicationOffset(UInt64.random(in: 0...2, using: &random)), on: number)
        case 2: _ = cluster.administer(number) { state, now in state.bumpEpoch(at: now) }
        case 3:
            let slot = Int.random(in: 0..<slotCount, using: &random)
            cluster.administer(number) { state, now in
                do throws(ClusterError) { try state.deleteSlots([slot], at: now) } catch {}
                do throws(ClusterError) { try state.addSlots([slot], at: now) } catch {}
            }
        default: do throws(ClusterError) { try cluster.meet(number, (number + 1) % 4) } catch {}
        }
    }

    @Test func `changes when a node is suspected`() throws {
        var cluster = try FourNodes()
        cluster.subject.live(.seconds(3), with: cluster.peers)
        let alive = Array(cluster.peers.dropFirst())
        var cache = NodesTextCache()

        for _ in 0..<40 {
            cluster.subject.live(.milliseconds(100), with: alive)
            let state = cluster.subject.state
            #expect(cache.text(of: state, for: ClientView()) == state.nodesText(for: ClientView()))
        }

        #expect(cluster.flags(of: 0).contains(.suspected))
    }

    @Test func `has no version until a change is settled`() throws {
        var subject = Subject()
        #expect(subject.state.viewVersion(offsets: false) != nil)

        try subject.state.addSlots([1], at: subject.now)
        #expect(subject.state.viewVersion(offsets: false) == nil)
        subject.settle()

        #expect(subject.state.viewVersion(offsets: false) != nil)
    }
}
