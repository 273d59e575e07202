// Compiles and runs the scripts of EVAL, or the functions of FCALL, in a sandbox.

public import ApusProtocol
internal import Glibc

/// Thread: one worker's.
public final class ScriptEnvironment {
    public enum Kind: Sendable {
        /// Scripts find their arguments in the globals KEYS and ARGV.
        case scripts
        /// Functions get their arguments as parameters.
        case functions

        /// The name of the source in error texts.
        var chunkName: String { self == .scripts ? "@user_script" : "@user_function" }
    }

    /// Parts of the sandbox that scripts cannot reach.
    private struct Globals {
        /// Its field `__index` selects one of the next two tables.
        let metatable: LuaReference
        let whileRunning: LuaReference
        let whileLoading: LuaReference
        /// The strings "KEYS" and "ARGV". Lua would otherwise hash them for each run.
        let keysName: LuaReference
        let argumentsName: LuaReference
    }

    /// The value of `redis.REDIS_VERSION`.
    public let version: String
    private let kind: Kind
    private let machine = LuaMachine()
    private let stack: LuaStack
    private let server: ServerLibrary
    private let loader = LibraryLoader()
    private let json: JSONLibrary
    private let globals: Globals
    /// The memory in use after the last complete collection of garbage.
    private var liveBytes = 0

    /// The bytecode of longer scripts is not examined, because its copies do not count towards `byteLimit`.
    private static let longestExaminedSource = 256 << 10

    /// - Parameters:
    ///   - host: it must outlive the environment.
    ///   - version: the value of `redis.REDIS_VERSION`.
    public init(_ kind: Kind, host: any ScriptHost, version: String) {
        self.kind = kind
        stack = machine.stack
        self.version = version
        server = ServerLibrary(host: host, version: version)
        json = JSONLibrary(machine)
        globals = Self.openSandbox(in: machine, server, loader, json)
        machine.marksStatements = host is any DeferringScriptHost
        machine.poll = { [unowned machine, unowned host] in if let text = host.pollScript() { machine.abort(text) } }
    }

    private static func openSandbox(
        in machine: LuaMachine,
        _ server: ServerLibrary,
        _ loader: LibraryLoader,
        _ json: JSONLibrary
    ) -> Globals {
        let stack = machine.stack
        let isCompiled = machine.compile(forLuaJIT: Array(Sandbox.source.utf8), name: "=sandbox", on: stack)
        machine.pushLibrary(["loadstring": loadString, "clock": processorSeconds, "list": makeList])
        let parts: KeyValuePairs<StaticString, (LuaMachine) -> Void> = [
            "abort": { $0.pushAbortValue() }, "cjson": { json.push(on: $0.stack) },
            "cmsgpack": MessagePackLibrary.push, "struct": StructLibrary.push, "patterns": PatternLibrary.push,
            "random": RandomLibrary.push, "numbers": FormatLibrary.push, "redis": server.push,
            "dropping": server.pushStatements, "loader": { server.push(with: loader, on: $0) },
        ]
        for (name, push) in parts {
            push(machine)
            stack.setField(name)
        }
        let isOpen = isCompiled && machine.run(argumentCount: 1)
        precondition(isOpen, "the code of the sandbox has an error")
        let result = stack.count
        defer { stack.pop() }
        func retain(_ name: StaticString) -> LuaReference {
            stack.pushField(name, of: result)
            return stack.retain()
        }
        stack.pushField("view", of: result)
        machine.setGlobals()
        return Globals(
            metatable: retain("metatable"),
            whileRunning: retain("running"),
            whileLoading: retain("loading"),
            keysName: retain("keys_name"),
            argumentsName: retain("arguments_name")
        )
    }

    private static func loadString(_ machine: LuaMachine, _ stack: LuaStack) throws(LuaError) -> Int {
        let source = try stack.stringArgument(1)
        let name = stack.bytes(at: 2) ?? source
        try machine.step(source.count)
        if machine.compile(source, name: name[0..<min(name.count, 100)].text, on: stack) { return 1 }
        stack.pushNil()
        stack.insert(at: -2)
        return 2
    }

    /// Returns a table with room for exactly the arguments, so that its length includes those that are nil.
    private static func makeList(_: LuaMachine, _ stack: LuaStack) -> Int {
        let count = stack.count
        stack.pushTable(elementCount: count)
        for position in stride(from: 1, through: count, by: 1) {
            stack.pushCopy(of: position)
            stack.setElement(position)
        }
        return 1
    }

    private static func processorSeconds(_: LuaMachine, _ stack: LuaStack) -> Int {
        stack.push(Double(clock()) / 1e6)
        return 1
    }

    // MARK: Memory

    public var usedBytes: Int { machine.usedBytes }

    /// The maximum memory of Lua values, and the maximum size of a result.
    public var byteLimit: Int {
        get { machine.byteLimit }
        set { machine.byteLimit = newValue }
    }

    /// Whether compiled code and the variables of libraries use so much of `byteLimit` that the environment must be
    /// replaced.
    public var isExhausted: Bool { liveBytes > byteLimit / 2 }

    public func release(_ function: LuaReference) { stack.release(function) }

    /// Frees the garbage of a large script at once. Lua would wait until later scripts have allocated as much again.
    private func endRun() {
        guard usedBytes > min(3 * liveBytes + (4 << 20), byteLimit / 2) else { return }
        machine.collectGarbage()
        liveBytes = usedBytes
    }

    // MARK: Compiling

    /// Compiles a script for EVAL.
    public func compile(_ source: Bytes) throws(ScriptError) -> LuaReference {
        defer { endRun() }
        guard machine.compile(ScriptHeader.body(of: source), name: kind.chunkName, on: stack) else {
            throw ScriptError("Error compiling script (new function): \(popCompilerError())")
        }
        // A script without assignments to globals needs no read-only view of them, which is slow to read through. It
        // cannot get hold of the table itself: `_G` is still the view, and the sandbox has no `getfenv`.
        if source.count <= Self.longestExaminedSource, !Bytecode.mayAssignGlobals(stack.dumpFunction()) {
            stack.push(globals.whileRunning)
            stack.setGlobalsOfFunction()
        }
        return stack.retain()
    }

    /// Runs the source of a library. Returns the functions that it has registered.
    public func loadLibrary(_ source: Bytes) throws(ScriptError) -> [RegisteredFunction] {
        defer { endRun() }
        guard machine.compile(ScriptHeader.body(of: source), name: kind.chunkName, on: stack) else {
            throw ScriptError("Error compiling function: \(popCompilerError())")
        }
        selectGlobals(globals.whileLoading)
        loader.begin()
        let hasSucceeded = machine.run(argumentCount: 0)
        let functions = loader.end()
        selectGlobals(globals.whileRunning)
        defer { stack.pop() }
        guard hasSucceeded else {
            for function in functions { release(function.code) }
            throw ScriptError("Error registering functions: \(String(decoding: errorText(), as: UTF8.self))")
        }
        guard !functions.isEmpty else { throw ScriptError("No functions registered") }
        return functions
    }

    private func selectGlobals(_ table: LuaReference) {
        stack.push(globals.metatable)
        stack.push(table)
        stack.setField("__index")
        stack.pop()
    }

    private func popCompilerError() -> String {
        defer { stack.pop() }
        guard let text = stack.bytes(at: -1) else { return "" }
        let limits: [StaticString] = [": control structure too long", " has more than 65536 constants"]
        let isTooLarge = (0..<text.count).contains { offset in limits.contains { text.has($0, at: offset) } }
        return text.text + (isTooLarge ? ". This is a limit of LuaJIT: pass data as arguments, or split the code" : "")
    }

    // MARK: Running

    /// Runs a script or function, and writes its result or its error.
    ///
    /// - Parameters:
    ///   - name: the name for error texts.
    ///   - arguments: `keyCount` keys, and then the other arguments.
    /// - Returns: whether the reply repeats the error of a command, which the statistics have counted already.
    public func run(
        _ function: LuaReference,
        name: @autoclosure () -> String,
        _ arguments: Arguments,
        keyCount: Int,
        to reply: ReplyBuffer
    ) -> Bool {
        let result = stack.count + 1
        defer {
            stack.truncate(to: result - 1)
            json.resetSettings(on: stack)
            endRun()
        }
        // Each argument also needs the header of a string and a place in a table.
        guard (0..<arguments.count).reduce(0, { $0 + arguments[$1].count + 32 }) < byteLimit else {
            reply.error("ERR The arguments of the script exceed 'script-memory-limit'")
            return false
        }
        server.protocolVersion = 2
        if call(function, arguments, keyCount: keyCount) {
            ResultWriter(machine, to: reply, scriptVersion: server.protocolVersion, byteLimit: byteLimit).write(result)
        } else {
            let place = machine.errorLine.map { ", on \(kind.chunkName):\($0)" } ?? ""
            errorText().withBytes { reply.error("", quoting: $0, " script: \(name())\(place).") }
        }
        return reply.hasNewError && stack.kind(at: result) == .table
            && stack.pushField(ReplyReader.countedField, of: result) == .boolean
    }

    /// Ends the running script with an error that it cannot catch.
    public func abort(_ text: String) { machine.abort(text) }

    /// Calls `function`, and pushes its result or its error.
    private func call(_ function: LuaReference, _ arguments: Arguments, keyCount: Int) -> Bool {
        stack.push(function)
        guard kind == .scripts else {
            push(arguments, 0..<keyCount)
            push(arguments, keyCount..<arguments.count)
            return machine.run(argumentCount: 2)
        }
        stack.push(globals.whileRunning)
        stack.push(globals.keysName)
        push(arguments, 0..<keyCount)
        stack.setPairWithValidKey()
        stack.push(globals.argumentsName)
        push(arguments, keyCount..<arguments.count)
        stack.setPairWithValidKey()
        stack.pop()
        return machine.run(argumentCount: 0)
    }

    private func push(_ arguments: Arguments, _ range: Range<Int>) {
        stack.pushTable(elementCount: range.count)
        for index in range {
            stack.push(arguments[index])
            stack.setElement(index - range.lowerBound + 1)
        }
    }

    /// Returns the error on top of the stack as a text: the field `err` of a table, or else a text with the code ERR.
    private func errorText() -> [UInt8] {
        let error = stack.count
        defer { stack.truncate(to: error) }
        switch stack.kind(at: error) {
        case .table: return stack.pushString("err", of: error)?.array ?? Array("ERR unknown error".utf8)
        case .boolean: return Array("ERR \(stack.isTrue(at: error))".utf8)
        default: return Array("ERR ".utf8) + (stack.bytes(at: error)?.array ?? Array(stack.typeName(at: error).utf8))
        }
    }
}
