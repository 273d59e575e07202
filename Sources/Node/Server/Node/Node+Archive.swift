// Gives the archiver the facts of its node.

package import ApusArchive
internal import ApusArchiver
internal import ApusCoordination
internal import ApusEngine
internal import ApusStorage
internal import Synchronization

extension Node: ArchiverHost {
    package var clusterIdentity: (cluster: String, node: String)? { cluster?.servingIdentity.withLock { $0 } }

    package var confirmedOffset: Int64? { replication.writeQuorum.confirmedOffset }

    package func requestConfirmation() {
        replication.writeQuorum.askReplicas(replication, upTo: storage.changeLog.lastChangeOffset)
    }

    package var definitionsVersion: Int {
        users.withLock { $0.version } &+ Int(truncatingIfNeeded: sharedState.table.withLock { $0.digest })
    }

    package var definitions: Definitions {
        Definitions(users: users.withLock { $0 }.file, sharedTable: sharedState.table.withLock { $0 }.file)
    }
}
