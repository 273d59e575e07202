// Tests workers on several threads that use the same keys.

import ApusKeyspace
import ApusNodeSimulator
import ApusProtocol
import Foundation
import Synchronization
import Testing

@testable import ApusEngine

@Suite struct `Workers that share keys` {
    /// Calls `body` concurrently, once for each worker, and waits for all calls.
    private func onThreads(_ node: TestNode, _ body: @escaping @Sendable (TestClient, Int) -> Void) {
        let clients = Shared((0..<node.core.workerCount).map { node.client(on: $0) })
        DispatchQueue.concurrentPerform(iterations: node.core.workerCount) { body(clients.value[$0], $0) }
        node.deliver()
    }

    /// A value that several threads use. Each thread uses only its own part.
    private final class Shared<Value>: @unchecked Sendable {
        let value: Value
        init(_ value: Value) { self.value = value }
    }

    @Test func `lose no increments`() {
        let node = TestNode(workers: 4)
        onThreads(node) { client, worker in
            for step in 0..<2000 { client.sayUntilDone("INCR k\((step * 7 + worker) % 10)") }
        }

        let sum = (0..<10).reduce(0) { sum, key in
            sum + (Int(node.client().say("GET k\(key)").split(separator: " ").last ?? "") ?? 0)
        }
        #expect(sum == 8000)
        node.checkInvariants()
    }

    @Test func `never see half of a change to several keys`() {
        let node = TestNode(workers: 4)
        let violations = Atomic<Int>(0)
        onThreads(node) { client, worker in
            for step in 0..<1000 {
                if worker % 2 == 0 {
                    client.sayUntilDone("MSET a \(step) b \(step) c \(step) d \(step)")
                } else {
                    let values = client.sayUntilDone("MGET a b c d").split(separator: " ").dropFirst()
                    if Set(values.filter { !$0.hasPrefix("$") }).count > 1 { violations.add(1, ordering: .relaxed) }
                }
            }
        }

        #expect(violations.load(ordering: .relaxed) == 0)
    }
}
