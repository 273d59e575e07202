// Uses the TEMPORARY indexes of a cluster while a copy goes on. They would otherwise expire with their keys, because the
// clients still send their queries to the source.

internal import ApusLink
internal import ApusSystem
internal import Glibc
internal import Synchronization

/// Its thread ends when this object is freed. Thread: any.
final class IndexKeeper: Sendable {
    private static let pauseMicroseconds: UInt32 = 200_000

    /// It has connections of its own.
    private let cluster: RemoteCluster
    private let names = Mutex<Set<[UInt8]>>([])

    init(_ cluster: RemoteCluster) { self.cluster = RemoteCluster(entry: cluster.entry, cluster.access) }

    func keep(_ indexes: [Definitions.Index]) throws {
        let added = indexes.filter(\.isTemporary).map(\.name)
        let isFirst = names.withLock { names in
            defer { names.formUnion(added) }
            return names.isEmpty && !added.isEmpty
        }
        guard isFirst else { return }
        let body: @Sendable () -> Void = { [weak self] in
            var owner: NodeAddress?
            while self?.useIndexes(on: &owner) != nil { usleep(Self.pauseMicroseconds) }
        }
        guard let thread = Thread.start("keep-indexes", body, last: {}) else {
            throw AdminError("Cannot keep the temporary indexes in use: \(Thread.refusalReason).")
        }
        pthread_detach(thread)
    }

    /// An index stays while one primary uses it. The copy reports the failures of nodes.
    private func useIndexes(on owner: inout NodeAddress?) {
        do {
            guard let address = try owner ?? cluster.survey().owners.first(where: \.isUp)?.address else { return }
            let requests: [Request] = names.withLock { $0.map { ["FT.INFO", $0] } }
            _ = try cluster.connection(to: address).pipeline(requests)
            owner = address
        } catch { owner = nil }
    }
}
