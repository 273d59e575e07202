// The scripts and libraries of a node.
//
// Libraries are a part of the data. They change only while all partitions are locked or the data are being loaded. So a
// snapshot has them as they were when it began, and they do not change while a script runs.

internal import ApusCommands
public import ApusProtocol
internal import ApusScripting
internal import Synchronization

/// Thread: any.
public final class ScriptRegistry: Sendable {
    /// The figures for INFO.
    public struct Totals: Sendable {
        public let scriptCount, scriptByteCount, evictionCount: Int
        public let libraryCount, functionCount, libraryByteCount: Int
    }

    private struct State {
        var scripts = ScriptCache()
        var libraries = Libraries() { didSet { libraryVersion &+= 1 } }
        var libraryVersion = 0
        /// The libraries of data that are being loaded beside the present ones.
        var staged = Libraries()
        var evictionCount = 0
        var scriptByteLimit = 0

        mutating func evictScripts() { evictionCount += scripts.evict(byteLimit: scriptByteLimit) }
    }

    package static let missingText = "NOSCRIPT No matching script. Please use EVAL."

    private let state = Mutex(State())
    private let changeCount = Atomic<Int>(0)
    /// The number of scripts that keep their partitions for long, because they are slow or wait for another thread.
    let stalledCount = Atomic<Int>(0)
    /// The scripts that have run for so long that stalled workers answer INFO and METRICS.
    let longCount = Atomic<Int>(0)
    /// Whether a script that has locked some partitions waits for all the others.
    let isOneTakingAll = Atomic<Bool>(false)
    /// Whether any program may have a `crossShardRunCount`.
    let hasCrossedShards = Atomic<Bool>(false)
    /// The slow scripts whose calls run on other nodes. They hold no partition, so they are not among the conditions.
    let slowAcrossShards = Mutex<[SlowScript]>([])
    private let isDebugging = Atomic<Bool>(false)

    /// Increases whenever a program may have been removed.
    var version: Int { changeCount.load(ordering: .acquiring) }

    /// Whether scripts may run a few commands with the flag `noscript`, which tests need.
    public var allowsDebugging: Bool {
        get { isDebugging.load(ordering: .relaxed) }
        set { isDebugging.store(newValue, ordering: .relaxed) }
    }

    public var totals: Totals {
        state.withLock { state in
            Totals(
                scriptCount: state.scripts.count,
                scriptByteCount: state.scripts.byteCount,
                evictionCount: state.evictionCount,
                libraryCount: state.libraries.count,
                functionCount: state.libraries.functionCount,
                libraryByteCount: state.libraries.all.reduce(0) { $0 + $1.source.count }
            )
        }
    }

    func resetStatistics() { state.withLock { $0.evictionCount = 0 } }

    /// Returns the script that an argument names. For a new source, this is a script that is not registered yet.
    func script(_ argument: Bytes, as naming: Command.ScriptNaming) throws(ScriptError) -> Script {
        switch naming {
        case .source:
            let source = HashableBytes(argument)
            if let program = state.withLock({ $0.scripts.program(source: source) }) { return Script(program) }
            return Script(try Program(script: argument), isNew: true)
        case .digest:
            guard let program = program(digest: argument) else {
                throw ScriptError(text: Self.missingText)
            }
            return Script(program)
        case .function:
            let name = HashableBytes(ignoringCase: argument)
            guard let script = state.withLock({ $0.libraries.function(name) }) else {
                throw ScriptError("Function not found")
            }
            return script
        }
    }

    func contains(_ program: Program) -> Bool {
        state.withLock {
            program.kind == .scripts ? $0.scripts.contains(program) : $0.libraries[program.name] === program
        }
    }

    private func change<Failure>(_ body: (inout State) throws(Failure) -> Void) throws(Failure) {
        defer { changeCount.add(1, ordering: .releasing) }
        try state.withLock { state throws(Failure) in try body(&state) }
    }

    // MARK: Scripts

    func program(digest: Bytes) -> Program? {
        let digest = HashableBytes(ignoringCase: digest)
        return state.withLock { $0.scripts.program(digest: digest) }
    }

    func add(_ program: Program, from origin: ScriptCache.Origin) {
        change {
            $0.scripts.add(program, from: origin)
            $0.evictScripts()
        }
    }

    /// Applies `maxmemory-scripts`.
    package func limitScripts(toByteCount limit: Int) {
        change {
            $0.scriptByteLimit = limit
            $0.evictScripts()
        }
    }

    func removeScripts() { change { $0.scripts = ScriptCache() } }

    // MARK: Libraries

    var libraries: Libraries { state.withLock { $0.libraries } }

    /// The source of each library, for files.
    public var librarySources: [[UInt8]] { libraries.all.map(\.source) }

    public var libraryNames: [String] { libraries.all.map(\.name) }

    /// Changes whenever the libraries do.
    public var libraryVersion: Int { state.withLock { $0.libraryVersion } }

    public func source(ofLibrary name: String) -> [UInt8]? { libraries[name]?.source }

    func changeLibraries<Failure>(isStaged: Bool = false, _ body: (inout Libraries) throws(Failure) -> Void)
        throws(Failure)
    {
        try change { state throws(Failure) in try isStaged ? body(&state.staged) : body(&state.libraries) }
    }

    public func removeLibraries() { change { $0.libraries = Libraries() } }
    public func adoptStaged() { change { ($0.libraries, $0.staged) = ($0.staged, Libraries()) } }
    public func discardStaged() { change { $0.staged = Libraries() } }
}

extension ScriptRegistry {
    /// Returns the source of a stored script.
    public func source(ofScript digest: Bytes) -> [UInt8]? { program(digest: digest)?.source }

    /// Stores a script that another node has compiled.
    public func remember(_ source: Bytes) {
        if let script = try? script(source, as: .source), script.isNew { add(script.program, from: .copy) }
    }
}
