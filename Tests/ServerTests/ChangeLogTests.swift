// Tests that a replica never gets bytes of a new history under the old replication ID.

import ApusCommands
import ApusConfiguration
import ApusEngine
import ApusKeyspace
import ApusProtocol
import Testing

@testable import ApusServer
@testable import ApusStorage
@testable import ApusSystem

private let oldID = String(repeating: "a", count: 40)
private let newID = String(repeating: "b", count: 40)
private let ping = "*1\r\n$4\r\nPING\r\n"

/// The only command of these nodes.
private let idle = Command("idle", "", arity: .exactly(1), flags: [], group: .generic, since: "1", scope: .nothing) {
    _ in
}

/// A node without threads that follows `oldID`. It has one replica, and both are at offset 100.
private final class Chain {
    private let node: Node

    init() throws {
        node = try Node(
            configuration: Configuration(),
            table: CommandTable(families: [[idle]]),
            log: Log(),
            host: IdleHost()
        )
        follow(oldID, snapshot: LoadingStatus())
        log.addReader(1, from: 100, worker: 0)
    }

    var log: ChangeLog { node.storage.changeLog }

    func follow(_ id: String, snapshot: LoadingStatus? = nil) {
        let executor = node.workers[0].executor
        executor.withPartitions(node.core.partitions.all) {
            log.follow(id, at: 100, snapshot: snapshot, executor)
        }
    }

    func receivePing() { Array(ping.utf8).withBytes { log.append(received: $0, selected: 0) } }

    /// Returns the ID that the replica learns when it connects again.
    func reconnect() -> String? { log.addReader(1, continuing: oldID, from: 100, worker: 0) }

    /// Returns the next bytes for the replica; nil if it must be disconnected.
    func read() -> String? {
        switch log.read(from: 100, by: 1) {
        case .part(let block, let range): return block.bytes(range).text
        case .nothingNew: return ""
        case .lost: return nil
        }
    }
}

@Suite(.serialized) struct `A reader of the change log` {
    @Test func `must learn the new ID after a promotion`() throws {
        let chain = try Chain()

        chain.log.lead()
        chain.log.append(command: "PING")

        #expect(chain.read() == nil)
        #expect(chain.log.history.id != oldID)
        #expect(chain.reconnect() == chain.log.history.id)
        #expect(chain.read() == ping)
    }

    @Test func `must learn the new ID of the primary`() throws {
        let chain = try Chain()

        chain.follow(newID)
        chain.receivePing()

        #expect(chain.read() == nil)
        #expect(chain.reconnect() == newID)
        #expect(chain.read() == ping)
    }

    @Test func `goes on if the primary keeps its ID`() throws {
        let chain = try Chain()

        chain.follow(oldID)
        chain.receivePing()

        #expect(chain.read() == ping)
    }
}
