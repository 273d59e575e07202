// Tests the filters by which only nodes with subscribers get a published message.

import ApusSimulator
import Testing

@testable import ApusCluster

@Suite struct `Channel filters` {
    private var random = SeededGenerator(seed: 1)

    private mutating func name() -> [UInt8] {
        (0..<Int.random(in: 1...80, using: &random)).map { _ in .random(in: 97...100, using: &random) }
    }

    @Test mutating func `match each of their channels, and survive the bus`() {
        for count in 0..<200 {
            let channels = (0..<count).map { _ in name() }
            let filter = ChannelFilter(prefixes: channels)
            let message = InterestMessage.filter(filter, version: .max, questionTime: .min)
            #expect(channels.allSatisfy(filter.matches) && filter.prefixes.count <= ChannelFilter.countLimit)
            #expect(InterestMessage(message.message) == message)

            var payload = message.message.payload
            payload[.random(in: payload.indices, using: &random)] = .random(in: 0...255, using: &random)
            let read = InterestMessage(ModuleMessage(module: message.message.module, type: 1, payload: payload))
            #expect(read.flatMap { InterestMessage($0.message) } == read)
        }
    }

    @Test(arguments: [("news.*", "news."), ("a?c", "a"), ("[ab]", ""), ("a\\*", "a"), ("plain", "plain")])
    func `cover a pattern by its beginning`(pattern: String, prefix: String) {
        #expect(ChannelFilter.prefix(of: Array(pattern.utf8), isPattern: true) == Array(prefix.utf8))
    }

    /// Node 0 publishes, and node 1 wants nothing.
    private func cluster() -> Simulation {
        var cluster = Simulation(seed: 1, nodeCount: 3, nodeTimeout: .seconds(5))
        cluster.shareSlots(amongFirst: 1)
        for number in 1..<3 { try? cluster.meet(0, number) }
        _ = cluster.run(within: .seconds(30)) { $0.allKnow(3) }
        cluster.run(for: .seconds(10))
        cluster.administer(1) { state, now in _ = state.setChannelFilter(ChannelFilter(prefixes: []), at: now) }
        for _ in 0..<10 { publish(&cluster) }
        return cluster
    }

    private func publish(_ cluster: inout Simulation) {
        cluster.administer(0) { $0.publish(Publication(channel: [1], message: []), sharded: false, at: $1) }
        cluster.run(for: .milliseconds(50))
    }

    private func isSent(in cluster: Simulation) -> Bool {
        var core = cluster[0].core
        core.now = cluster.time(of: 0)
        guard let member = core.nodes.indices.first(where: { core.nodes[$0].ip == Simulation.ip(of: 1) }) else {
            return false
        }
        return cluster[0].interest.filter(of: member, core).matches([1])
    }

    @Test(arguments: [false, true])
    func `count as widened only when the publisher follows them`(isCut: Bool) {
        var cluster = cluster()
        #expect(!isSent(in: cluster))
        if isCut { cluster.cut(from: 1, to: 0) }

        let start = cluster.time(of: 1)
        let version = cluster.administer(1) { $0.setChannelFilter(.all, at: $1) }
        var stepCount = 0
        while !cluster[1].isChannelFilterKnown(version, since: start, at: cluster.time(of: 1)) {
            publish(&cluster)
            stepCount += 1
        }

        #expect(isSent(in: cluster) && (isCut ? 20...31 : 1...2).contains(stepCount))
    }

    @Test func `end with a restart of their node`() {
        var cluster = cluster()

        cluster.crash(1)
        cluster.start(1)
        cluster.run(for: .milliseconds(300))

        #expect(isSent(in: cluster))
    }
}
