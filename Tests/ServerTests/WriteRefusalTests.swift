// Tests that a primary takes writes again when it needs no replica any more.

import ApusCommands
import ApusConfiguration
import ApusEngine
import Testing

@testable import ApusServer
@testable import ApusSystem

/// The only command of this node.
private let idle = Command("idle", "", arity: .exactly(1), flags: [], group: .generic, since: "1", scope: .nothing) {
    _ in
}

@Suite struct `A refusal for too few replicas` {
    @Test func `follows the configuration of the node, although a tick has the former one`() throws {
        let present = Configuration()
        var former = present
        former.replicaWriteQuorum = 1
        let node = try Node(
            configuration: present,
            table: CommandTable(families: [[idle]]),
            log: Log(),
            host: IdleHost()
        )

        let refusals = [former, present].map { configuration in
            node.core.conditions.change { $0.writeRefusal = .tooFewReplicas }
            node.replication.tick(node.workers[0].executor, configuration)
            return node.core.conditions.current.writeRefusal
        }

        #expect(refusals == [nil, nil])
    }
}
