// The indexes of a node. It keeps them equal to their definitions, and gives them time for their work.

internal import ApusCluster
internal import ApusCommands
internal import ApusEngine
internal import ApusPersistence
internal import ApusProtocol
internal import ApusScatterGather
internal import Synchronization

typealias Definitions = [[UInt8]: Definition]

/// Indexes come and go only while all partitions are locked.
final class Catalog: Sendable {
    struct Item {
        let schema: Schema
        let index: Index
    }

    private struct State {
        var items: [[UInt8]: Item] = [:]
        var indexes: [Index] = []
        var temporaryItems: [Item] = []
        var namesByAlias: [[UInt8]: [UInt8]] = [:]
        /// The items that could be shared, but are not.
        var local: [[UInt8]: Item] = [:]
        /// They outrank the definitions of files.
        var shared: SharedDefinitions = [:]
        var staged: Definitions = [:]
    }

    let scheduler = Scheduler()
    let cursors = Cursors()
    private let graphs = SavedGraphs()
    private let expiry = IndexExpiry()
    private let state = Mutex(State())

    init() {}

    var definitions: Definitions { state.withLock { $0.items.mapValues(\.schema.definition) } }
    var indexes: [Index] { state.withLock { $0.indexes } }

    private var temporaryItems: [Item] { state.withLock { $0.temporaryItems } }

    /// Counts as a use of a temporary index.
    ///
    /// - Parameter name: that of an index, or an alias.
    func item(named name: [UInt8]) -> Item? {
        let item = state.withLock { state in state.items[name] ?? state.namesByAlias[name].flatMap { state.items[$0] } }
        item?.index.idleTimer?.renew()
        return item
    }

    /// Puts definitions into force, and removes the indexes of all others. If it throws, nothing has changed.
    func replace(with definitions: Definitions, _ call: Call) throws {
        let former = state.withLock { $0.items }
        let items = try definitions.mapValues { try item(for: $0, replacing: former[$0.name], call) }
        // Two nodes may have given one alias to different indexes at the same time.
        let aliases = definitions.values.flatMap { definition in definition.aliases.map { ($0, definition.name) } }
        state.withLock { state in
            state.items = items
            state.indexes = items.values.map(\.index)
            state.temporaryItems = items.values.filter { $0.index.idleTimer != nil }
            state.local = items.filter { state.shared[$0.key] == nil && $0.value.schema.isWithinLimits }
            state.namesByAlias = Dictionary(aliases) { $0.lexicographicallyPrecedes($1) ? $0 : $1 }
        }
        guard !(former.isEmpty && items.isEmpty) else { return }
        let indexes = indexes
        call.removeObservers(of: Indexer.self)
        let table = PrefixTable(indexes.map { ($0.schema.definition.prefixes, $0) })
        if !indexes.isEmpty { call.addObservers { _ in Indexer(indexes, table) } }
        scheduler.startScans(of: self, call.executor)
        let retired = former.filter { items[$0.key]?.index !== $0.value.index }.map(\.value.index)
        for index in retired { index.retire() }
        // Freeing a large index takes long.
        if !retired.isEmpty { scheduler.maintenance.run(on: call.executor) { extendLifetime(retired) } }
    }

    private func item(for definition: Definition, replacing former: Item?, _ call: Call) throws -> Item {
        if let former, former.schema.definition == definition { return former }
        let schema = try Schema(definition)
        if let former, former.schema.definition.indexesLike(definition) {
            former.index.idleTimer?.renew()
            return Item(schema: schema, index: former.index)
        }
        for (identity, encode) in former?.index.savedGraphs ?? [] { graphs.add(identity, encode) }
        // Outside a batch, a standby gets an index later than its source, and has keys that the source has indexed since.
        let isLate = call.executor.standbyMode.isOn && (call.isClusterEnabled || !call.executor.isReplaying)
        let scans = !definition.skipsInitialScan || former != nil || call.executor.core.isLoadingKeys || isLate
        return Item(
            schema: schema,
            index: Index(schema, hasSlots: call.isClusterEnabled, scans: scans, call.executor.core.memory)
        )
    }

    /// Like `replace`, but the shared definitions count first.
    ///
    /// - Returns: the reason for each shared definition that is not valid.
    @discardableResult
    private func replace(withLocal local: Definitions, _ call: Call) -> [[UInt8]: String] {
        var (definitions, problems, present) = (local, [[UInt8]: String](), self.definitions)
        for (name, encoded) in state.withLock({ $0.shared }) where !name.starts(with: IdleVotes.namePrefix) {
            do {
                definitions[name] = try encoded.map { encoded in
                    let definition = try Definition(encoded: encoded)
                    guard definition.name == name else { throw SearchError.malformedIndex }
                    return definition == present[name] ? definition : try Schema(definition).definition
                }
            } catch {
                definitions[name] = nil
                problems[name] = "\(error)"
            }
        }
        // All definitions were checked.
        try? replace(with: definitions, call)
        return problems
    }
}

extension Catalog: FeatureState {

    static let modules = [Definition.module]

    static func commands(creating data: ModuleData) throws -> [[[UInt8]]] {
        let (definitions, problems) = read(data)
        if let problem = problems.first { throw SearchError(problem) }
        return definitions.flatMap(\.commands)
    }

    static func usableCommands(creating data: ModuleData) -> (commands: [[[UInt8]]], problems: [String]) {
        let (definitions, problems) = read(data)
        return (definitions.flatMap(\.commands), problems)
    }

    private static func read(_ data: ModuleData) -> (definitions: [Definition], problems: [String]) {
        do {
            var (definitions, problems) = try Definition.read(data)
            definitions.removeAll { definition in
                guard case .failure(let error) = Result(of: { try Schema(definition) }) else { return false }
                problems.append("the index '\(definition.name.shown)' is not valid: \(error)")
                return true
            }
            return (definitions, problems)
        } catch {
            return ([], ["\(error)"])
        }
    }

    var definitionCount: Int { state.withLock { $0.items.count } }

    func save() -> SavedState? {
        let all = definitions.values.sorted { $0.name.lexicographicallyPrecedes($1.name) }
        guard !all.isEmpty else { return nil }
        let encoders = graphs.all.merging(indexes.flatMap(\.savedGraphs).map { ($0.identity, $0.encode) }) { $1 }
        return SavedState(Definition.moduleData(of: all), caches: Array(encoders.values))
    }

    func load(_ data: ModuleData, isStaged: Bool, _ call: Call) -> [String] {
        let (list, problems) = Self.read(data)
        let loaded = list.map { ($0.name, $0) }
        if isStaged {
            state.withLock { $0.staged.merge(loaded) { $1 } }
        } else {
            replace(withLocal: definitions.merging(loaded) { $1 }, call)
            // The index must have all keys of the file, also with SKIPINITIALSCAN.
            for definition in list { item(named: definition.name)?.index.beginAgain() }
        }
        return problems
    }

    func load(cache: [UInt8]) { if let graph = SavedGraph(cache) { graphs.add(graph.identity) { cache } } }

    func adopt(_ shared: SharedDefinitions, _ call: Call) -> [[UInt8]: String] {
        expiry.removeKeys(ofExpired: temporaryItems, in: shared, call)
        // An entry disappears when the node leaves its cluster, or when the members forget a removal.
        state.withLock { $0.shared = shared }
        return replace(withLocal: definitions, call)
    }

    func commands(adopting shared: SharedDefinitions) throws -> [[[UInt8]]] {
        // An alias may go from one index to another, so all removals come first.
        var (removals, additions, present) = ([[[UInt8]]](), [[[UInt8]]](), definitions)
        for (name, encoded) in shared where !name.starts(with: IdleVotes.namePrefix) {
            let wanted = try encoded.map { try Schema(Definition(encoded: $0)).definition }
            guard wanted?.commands != present[name]?.commands else { continue }
            if let own = present[name] {
                removals +=
                    wanted.map(own.indexesLike) == true
                    ? own.aliases.map { [Array("FT.ALIASDEL"), $0] } : [[Array("FT.DROPINDEX"), name]]
            }
            additions += wanted?.commands ?? []
        }
        return removals + additions
    }

    func handle(_ event: FeatureEvent, _ call: Call) {
        let staged = state.withLock { event == .emptied ? [:] : exchange(&$0.staged, with: [:]) }
        guard event != .stagedDiscarded else { return }
        if event == .emptied { removeSharedIfAllIsEmpty(call) }
        replace(withLocal: staged, call)
    }

    /// A FLUSHALL on the only shard is one of the whole cluster.
    private func removeSharedIfAllIsEmpty(_ call: Call) {
        let executor = call.executor
        guard executor.session != nil, !executor.isReplaying, call.command.traits.contains(.empties),
            let map = executor.slotMap, map.ownsAllSlots, let host = executor.featureHost, host.sharesDefinitions,
            host.hasSharedDefinitions
        else { return }
        state.withLock { $0.shared = $0.shared.mapValues { _ in nil } }
        host.removeSharedDefinitions { _ in }
    }

    func tick(_ call: Call) {
        let executor = call.executor
        defer { for queue in [scheduler.queries, scheduler.maintenance] { queue.startThreads(executor) } }
        cursors.removeIdle(executor, scheduler.maintenance)
        expiry.tick(temporaryItems, state.withLock { $0.shared }, executor)
        let indexes = indexes
        guard !indexes.isEmpty || !graphs.all.isEmpty, !executor.core.isLoadingKeys else { return }
        if !graphs.all.isEmpty { graphs.keep(where: Set(indexes.flatMap(\.graphIdentities)).contains) }
        scheduler.startScans(of: self, executor)
        for index in indexes where !index.isSettled {
            index.noteTick()
            scheduler.maintain(index, graphs, executor.core)
        }
        shareLocalDefinitions(executor)
    }

    /// Gives the cluster the definitions that came from a file, or from a time without a secret.
    private func shareLocalDefinitions(_ executor: Executor) {
        let local = state.withLock { $0.local }
        guard !local.isEmpty, let host = executor.featureHost, host.sharesDefinitions,
            executor.core.conditions.current.slotMap?.isPrimary == true
        else { return }
        host.share { shared in
            local.filter { shared[$0.key] == nil }.mapValues(\.schema.definition.encoded)
        } then: { _ in
        }
    }
}

extension Core {
    var catalog: Catalog {
        for case let catalog as Catalog in featureStates { return catalog }
        preconditionFailure("the commands of search come with their state")
    }

    var isLoadingKeys: Bool {
        let conditions = conditions.current
        return conditions.isLoading || conditions.keepsOldData
    }
}
