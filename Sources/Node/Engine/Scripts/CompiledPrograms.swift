// A worker's Lua environment for scripts or for functions, with the programs that it has compiled.

internal import ApusProtocol
internal import ApusScripting

/// Thread: the worker's.
final class CompiledPrograms {
    private struct Lookup {
        let program: ObjectIdentifier
        let index: Int
        let code: LuaReference
    }

    let environment: ScriptEnvironment
    private let registry: ScriptRegistry
    /// The code of each entry of a program.
    private var compiled: [ObjectIdentifier: (program: Program, code: [LuaReference])] = [:]
    /// The last result of `code(of:)`. Repeated calls of one script need no hashing.
    private var last: Lookup?
    private var sweptVersion = 0
    /// At this number of compiled programs, `keep` frees the removed ones without waiting for the periodic sweep.
    private var sweepThreshold = 0

    init(_ environment: ScriptEnvironment, registry: ScriptRegistry) {
        (self.environment, self.registry) = (environment, registry)
    }

    var isEmpty: Bool { compiled.isEmpty }

    /// Returns nil if this worker has not compiled the script yet.
    func code(of script: Script) -> LuaReference? {
        let program = ObjectIdentifier(script.program)
        if let last, last.program == program, last.index == script.index { return last.code }
        guard let code = compiled[program]?.code[script.index] else { return nil }
        last = Lookup(program: program, index: script.index, code: code)
        return code
    }

    /// Compiles and caches a program. Returns the code of each of its `entries`.
    func compile(_ program: Program) throws(ScriptError) -> [LuaReference] {
        let code = try program.source.withBytes { source throws(ScriptError) in
            try program.kind == .scripts ? [environment.compile(source)] : environment.loadLibrary(source).map(\.code)
        }
        guard code.count == program.entries.count else {
            code.forEach(environment.release)
            throw ScriptError("The library registers other functions each time it is loaded")
        }
        keep(code, of: program)
        return code
    }

    /// Runs the source of a new library, to learn its functions.
    func loadLibrary(_ source: Bytes) throws(ScriptError) -> Program {
        let name = try ScriptHeader.libraryName(of: source)
        let functions = try environment.loadLibrary(source)
        let program = Program(library: name, source: source, functions: functions)
        keep(functions.map(\.code), of: program)
        return program
    }

    private func keep(_ code: [LuaReference], of program: Program) {
        if compiled.count >= sweepThreshold { sweep() }
        compiled[ObjectIdentifier(program)] = (program, code)
    }

    /// Frees the code of programs that the node does not have any more.
    func sweepIfOutdated() { if registry.version != sweptVersion { sweep() } }

    private func sweep() {
        (sweptVersion, last) = (registry.version, nil)
        for (identifier, item) in compiled where !registry.contains(item.program) {
            item.code.forEach(environment.release)
            compiled[identifier] = nil
        }
        sweepThreshold = 2 * compiled.count + 16
    }
}
