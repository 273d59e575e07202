// The two Lua environments in which one script at a time can run: that of EVAL, and that of functions.

internal import ApusScripting

/// Thread: the worker's.
struct LuaEnvironments {
    /// The time limit for a library that was accepted before. It is long, so that loading succeeds on a busy machine.
    static let knownLibraryMilliseconds: Int64 = 10_000

    private var scripts: CompiledPrograms?
    private var functions: CompiledPrograms?

    var usedBytes: (scripts: Int, functions: Int) {
        (scripts?.environment.usedBytes ?? 0, functions?.environment.usedBytes ?? 0)
    }

    /// Creates the environment at its first use, and again when it is exhausted or outdated.
    mutating func programs(_ kind: ScriptEnvironment.Kind, host: some ScriptHost, _ executor: Executor)
        -> CompiledPrograms
    {
        if let present = kind == .scripts ? scripts : functions, !present.environment.isExhausted,
            present.environment.version == executor.settings.redisVersion
        {
            present.environment.byteLimit = executor.settings.scriptByteLimit
            return present
        }
        let environment = ScriptEnvironment(kind, host: host, version: executor.settings.redisVersion)
        environment.byteLimit = executor.settings.scriptByteLimit
        let programs = CompiledPrograms(environment, registry: executor.core.scripts)
        if kind == .scripts { scripts = programs } else { functions = programs }
        return programs
    }

    /// Frees the code of removed programs, and environments without programs. No script may be running.
    mutating func sweep() {
        scripts?.sweepIfOutdated()
        functions?.sweepIfOutdated()
        if scripts?.isEmpty == true { scripts = nil }
        if functions?.isEmpty == true { functions = nil }
    }
}
