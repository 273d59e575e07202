// Puts shared entries into force on this node, and reports the outcomes to the cluster's thread.
//
// Each version of a setting, user or role is applied once. Libraries are data, which a failover, a full synchronization or
// FUNCTION FLUSH can replace. So they are compared with the table again after each change.

internal import ApusCluster
internal import ApusCommands
internal import ApusConfiguration
internal import ApusCoordination
internal import ApusEngine
internal import ApusKeyspace
internal import ApusServer
internal import ApusStorage
internal import ApusSystem
internal import Synchronization

/// Thread: the first worker's.
final class SharedStateApplier: @unchecked Sendable {
    /// The inputs of the last comparison of the libraries.
    private struct LibraryState: Equatable {
        let version: Int
        let isReplica: Bool
    }

    private var reported: [SharedKey: (version: SharedVersion, failure: String?)] = [:]
    /// The settings that wait for the end of a loading.
    private var settings: [SharedEntry] = []
    /// Newest first.
    private var libraries: [SharedEntry] = []
    private var definitions: SharedDefinitions = [:]
    private var libraryState: LibraryState?
    private var awaitsTick = false
    /// The table that the node has started with, until it is compared with the append-only file.
    private var savedTable: SharedTable?
    private var hasStarted = false
    private var appliedDigest: UInt64?
    private var isReviving = false

    /// Applies the entries that have changed since the last call.
    func applyTable(_ executor: Executor) {
        let node = executor.worker.node
        let table = node.sharedState.table.withLock { $0 }
        if !exchange(&hasStarted, with: true) { savedTable = table }
        // Users and roles are many, and concern no other entry.
        if let changed = exchange(&appliedDigest, with: table.digest).flatMap(table.entries), !changed.isEmpty,
            changed.usersAndRoles.count == changed.count
        {
            return applyUsers(changed.usersAndRoles, node)
        }
        reported = reported.filter { table[$0.key] != nil }
        let entries = table.entries
        let fresh = entries.filter { reported[$0.key]?.version != $0.version }
        settings = fresh.filter { $0.key.kind == .setting }
        (libraries, libraryState) = (entries.reversed().filter { $0.key.kind == .library }, nil)

        node.sharedState.dataLosses.withLock { $0 = table.dataLosses }
        applyUsers(fresh.usersAndRoles, node)
        applyDefinitions(of: table, reporting: fresh.filter { $0.key.kind == .definition }, executor)
        let unknown = fresh.filter {
            ![.setting, .user, .role, .library, .definition, .recovery].contains($0.key.kind)
        }
        report(unknown.map { ($0, "This version does not know the kind of the entry.") }, node)
        advance(executor)
    }

    /// Does the work that may have to wait, and repeats this at each tick while there can be more.
    private func advance(_ executor: Executor) {
        applySettings(executor)
        applyLibraries(executor)
        logDefinitions(executor)
        guard !awaitsTick, !settings.isEmpty || !libraries.isEmpty || !definitions.isEmpty else { return }
        awaitsTick = true
        executor.maintainer.afterNextTick { [self] executor in
            awaitsTick = false
            advance(executor)
        }
    }

    private func applyUsers(_ entries: [SharedEntry], _ node: Node) {
        guard !entries.isEmpty else { return }
        let context = RuleContext(node.core.table, node.configuration.current)
        let results = node.users.withLock { users in
            entries.map { entry -> (SharedEntry, String?) in
                do throws(Refusal) { try entry.apply(to: &users, context) } catch { return (entry, error.reason) }
                return (entry, nil)
            }
        }
        let names: [[UInt8]]? = entries.contains { $0.key.kind == .role } ? nil : entries.map(\.key.name)
        let caller = node.sharedState.caller.withLock { $0 }
        report(results, node) { $0.usersDidChange(names, by: caller ?? -1) }
    }

    private func applyDefinitions(of table: SharedTable, reporting entries: [SharedEntry], _ executor: Executor) {
        let values = table.values(of: .definition)
        guard exchange(&definitions, with: values) != values || !entries.isEmpty else { return }
        var failures: [[UInt8]: String] = [:]
        executor.withPartitions(executor.core.partitions.all) {
            for state in executor.core.featureStates { failures.merge(state.adopt(values, executor.call)) { $1 } }
        }
        report(entries.map { ($0, failures[$0.key.name]) }, executor.worker.node)
    }

    /// First brings back the indexes of an append-only file that was cut back.
    private func logDefinitions(_ executor: Executor) {
        let node = executor.worker.node
        let (logged, conditions) = (node.storage.loggedDefinitions, node.core.conditions.current)
        guard !conditions.isLoading, !isReviving else { return }
        let undone = savedTable.take().map(logged.takeUndone) ?? []
        guard !conditions.isReplica else { return }
        guard !undone.isEmpty else {
            return logged.record(node.sharedState.table.withLock { $0 }, in: node.storage, executor)
        }
        isReviving = true
        executor.featureHost?.share { _ in
            Dictionary(uniqueKeysWithValues: undone.map { ($0.key.name, $0.value) })
        } then: { [self] failure in
            let names = undone.map(\.key.text.debugDescription).joined(separator: ", ")
            node.log.warning(
                "The append-only file ends before the last change of these indexes, so they return to its state: \(names). \(failure ?? "")"
            )
            node.core.post(.perform { _ in self.isReviving = false }, to: 0)
        }
    }

    private func applySettings(_ executor: Executor) {
        let node = executor.worker.node
        func mustWait(_ entry: SharedEntry) -> Bool {
            entry.directive?.traits.contains(.fixedWhileLoading) == true
                && (node.storage.isLoading || node.storage.isStaging)
        }
        guard !settings.allSatisfy(mustWait) else { return }
        executor.withPartitions(node.core.partitions.all) {
            let (waiting, due) = (settings.filter(mustWait), settings.filter { !mustWait($0) })
            settings = waiting
            let outcomes = due.applyAsSettings { (pairs) throws(ChangeError) in
                try node.changeConfiguration(pairs, isLocal: false, isShared: true, by: executor.call)
            }
            report(Array(zip(due, outcomes.map(\.failure))), node) {
                $0.configurationDidChange($0.node.configuration.current)
            }
        }
    }

    /// A primary loads the libraries. A replica gets them from its primary, and confirms each when it has arrived.
    private func applyLibraries(_ executor: Executor) {
        guard !libraries.isEmpty else { return }
        let node = executor.worker.node
        let (scripts, conditions) = (node.core.scripts, node.core.conditions.current)
        let state = LibraryState(version: scripts.libraryVersion, isReplica: conditions.isReplica)
        // A restarted primary must not write while it compares its data with those of its replicas.
        guard state != libraryState, !conditions.isLoading, !node.replication.writeQuorum.isYielding else { return }
        let present = libraries.filter { scripts.source(ofLibrary: $0.key.text) == $0.value }
        guard !state.isReplica, present.count < libraries.count else {
            libraryState = state
            return report(present.map { ($0, nil) }, node)
        }
        guard let failures = executor.libraries.adopt(libraries.map { .init(name: $0.key.text, source: $0.value) })
        else {
            return
        }
        if scripts.libraryVersion != state.version { node.log.notice("The libraries now follow CLUSTER EVERYWHERE") }
        // After a change, the next tick compares once more. So it notices a client that has come in between.
        libraryState = state
        report(libraries.map { ($0, failures[$0.key.text]) }, node)
    }

    /// Logs the new outcomes, and sends them to the cluster's thread when all workers have run `update`.
    private func report(
        _ results: [(entry: SharedEntry, failure: String?)],
        _ node: Node,
        after update: (@Sendable (Worker) -> Void)? = nil
    ) {
        let news = results.filter { entry, failure in
            reported[entry.key].map { $0 != (entry.version, failure) } ?? true
        }
        guard !news.isEmpty else { return }
        for (entry, failure) in news {
            reported[entry.key] = (entry.version, failure)
            let (name, origin) = (ChangeRecord.shown(entry.key.name), "for a client of node \(entry.version.node)")
            if let failure {
                node.log.warning("The shared entry '\(name)' is not in force: \(failure)")
            } else if entry.key.kind == .setting {
                node.log.notice("CLUSTER EVERYWHERE has set \(name) \(origin)")
            } else if [.user, .role].contains(entry.key.kind), savedTable?[entry.key] != entry {
                let action =
                    "\(entry.value == nil ? "deleted" : "set") the \(entry.key.kind == .user ? "user" : "role")"
                node.log.notice("CLUSTER EVERYWHERE has \(action) \(name) \(origin)")
            }
        }
        let outcomes = news.map { SharedOutcome(of: $0.entry, failure: $0.failure) }
        let send: @Sendable () -> Void = { [port = node.cluster] in port?.tell { $0.noteApplied(outcomes) } }
        guard let update else { return send() }
        let missing = Countdown(node.workers.count)
        node.onAllWorkers { worker in
            update(worker)
            if missing.count.subtract(1, ordering: .acquiringAndReleasing).newValue == 0 { send() }
        }
    }
}

private final class Countdown: Sendable {
    let count: Atomic<Int>

    init(_ count: Int) { self.count = Atomic(count) }
}
