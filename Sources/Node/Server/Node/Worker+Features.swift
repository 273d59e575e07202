// Gives features the shared state of the cluster, the links of the gateway, and threads.

internal import ApusCluster
package import ApusCommands
internal import ApusConfiguration
internal import ApusCoordination
package import ApusEngine
internal import ApusGateway
internal import ApusSystem
internal import Synchronization

extension Worker: FeatureHost {
    package var sharesDefinitions: Bool {
        guard let map = core.conditions.current.slotMap else { return false }
        return configuration.isBusAuthenticated && map.gatewayObstacle == nil
    }

    package var hasSharedDefinitions: Bool {
        node.sharedState.table.withLock { $0.values(of: .definition).values.contains { $0 != nil } }
    }

    package var patienceMilliseconds: Int64 { Int64(configuration.gateway.timeoutMilliseconds) }

    package func share(
        _ change: @escaping @Sendable (SharedDefinitions) throws -> SharedDefinitions,
        then completion: @escaping @Sendable (String?) -> Void
    ) {
        node.cluster?.tell { context in
            do {
                let changes = try change(context.state.sharedTable.values(of: .definition))
                guard !changes.isEmpty else { return completion(nil) }
                let values = Dictionary(uniqueKeysWithValues: changes.map { (SharedKey(.definition, $0), $1) })
                try context.share(values) { completion($0.errorReply) }
            } catch let refusal as SharingRefusal {
                completion("ERR " + refusal.reason)
            } catch {
                completion("\(error)")
            }
        }
    }

    package func ask(
        _ audience: Audience,
        _ words: [[UInt8]],
        for session: Session,
        then completion: @escaping ([UInt8]) -> Void
    ) {
        needGateway().ask(audience, words, for: session, then: completion)
    }

    package func startThread(named name: String, _ body: @escaping @Sendable () -> Void) -> Bool {
        node.lifecycle.start(name) {
            Thread.yieldToWorkers()
            body()
        }
    }
}

extension SharingReport {
    /// Nil unless a member has refused the change.
    package var errorReply: String? {
        failures.min { $0.key < $1.key }.map { "ERR The change is not in force on node \($0.key): \($0.value)" }
    }
}
