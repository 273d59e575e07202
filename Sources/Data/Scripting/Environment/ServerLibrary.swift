// The library `redis`, also called `server`, through which scripts run commands.
//
// Source: Redis Lua API reference, "redis object".

internal import ApusProtocol

final class ServerLibrary {
    /// The version of RESP in which the running script gets replies.
    var protocolVersion: UInt8 = 2

    @safe private unowned(unsafe) let host: any ScriptHost
    @safe private unowned(unsafe) let deferringHost: (any DeferringScriptHost)?
    private let version: String
    private let arguments = ArgumentVector()

    /// The value of `server.VALKEY_VERSION`.
    private static let valkeyVersion = "9.1.0"

    init(host: any ScriptHost, version: String) {
        self.host = host
        deferringHost = host as? any DeferringScriptHost
        self.version = version
    }

    /// Pushes the library for running scripts.
    func push(on machine: LuaMachine) {
        machine.pushLibrary([
            "call": call, "pcall": protectedCall, "acl_check_cmd": checkPermission, "log": log,
            "setresp": setProtocolVersion, "set_repl": setRecording, "sha1hex": Self.digest,
            "error_reply": Self.errorReply, "status_reply": Self.statusReply,
            // Changes are always recorded as commands, and there is no debugger. So these functions do nothing.
            "replicate_commands": Self.returning(true), "breakpoint": Self.returning(false), "debug": { _, _ in 0 },
        ])
        set(["REPL_NONE": 0, "REPL_AOF": 1, "REPL_SLAVE": 2, "REPL_REPLICA": 2, "REPL_ALL": 3], machine.stack)
        setCommonConstants(machine.stack)
    }

    /// Pushes the library for the code that registers functions.
    func push(with loader: LibraryLoader, on machine: LuaMachine) {
        machine.pushLibrary(["log": log, "register_function": loader.register])
        setCommonConstants(machine.stack)
    }

    /// Pushes the functions that replace `call` and `pcall` in a statement.
    func pushStatements(on machine: LuaMachine) {
        machine.pushLibrary([
            "call": { machine, stack throws(LuaError) in try self.runStatement(.onlyError, machine, stack) },
            "pcall": { machine, stack throws(LuaError) in try self.runStatement(.nothing, machine, stack) },
        ])
    }

    private func setCommonConstants(_ stack: LuaStack) {
        set(["LOG_DEBUG": 0, "LOG_VERBOSE": 1, "LOG_NOTICE": 2, "LOG_WARNING": 3], stack)
        set(version: version, "REDIS_VERSION", "REDIS_VERSION_NUM", stack)
        set(version: Self.valkeyVersion, "VALKEY_VERSION", "VALKEY_VERSION_NUM", stack)
        stack.push("apus")
        stack.setField("SERVER_NAME")
    }

    private func set(version: String, _ textName: StaticString, _ numberName: StaticString, _ stack: LuaStack) {
        stack.push(version)
        stack.setField(textName)
        set([numberName: version.split(separator: ".").reduce(0) { $0 << 8 | (Int($1) ?? 0) }], stack)
    }

    private func set(_ constants: KeyValuePairs<StaticString, Int>, _ stack: LuaStack) {
        for (name, value) in constants {
            stack.push(value)
            stack.setField(name)
        }
    }

    private static func returning(_ result: Bool) -> LuaMachine.Function {
        { _, stack in
            stack.push(result)
            return 1
        }
    }

    // MARK: Commands

    private func call(_ machine: LuaMachine, _ stack: LuaStack) throws(LuaError) -> Int {
        let reply = host.runForScript(try command(on: stack, machine), version: protocolVersion)
        stack.truncate(to: 0)
        try ReplyReader.push(reply, on: stack, machine)
        if reply[0] == "-" { throw .value }
        return 1
    }

    /// Like `call`, but returns error tables. Other errors, such as a lack of Lua memory, are still raised.
    private func protectedCall(_ machine: LuaMachine, _ stack: LuaStack) throws(LuaError) -> Int {
        do {
            return try call(machine, stack)
        } catch {
            guard case .value = error else { throw error }
            return 1
        }
    }

    private func runStatement(_ use: ReplyUse, _ machine: LuaMachine, _ stack: LuaStack) throws(LuaError) -> Int {
        do throws(LuaError) {
            let words = try command(on: stack, machine)
            let reply =
                deferringHost?.runForScript(words, version: protocolVersion, use: use)
                ?? host.runForScript(words, version: protocolVersion)
            guard reply[0] == "-" else { return 0 }
            stack.truncate(to: 0)
            try ReplyReader.push(reply, on: stack, machine)
            throw .value
        } catch {
            guard use == .nothing, case .value = error else { throw error }
            return 0
        }
    }

    private func checkPermission(_ machine: LuaMachine, _ stack: LuaStack) throws(LuaError) -> Int {
        guard let isPermitted = host.permitsForScript(try command(on: stack, machine)) else {
            throw stack.failure("Invalid command passed to redis.acl_check_cmd()")
        }
        stack.push(isPermitted)
        return 1
    }

    /// A command counts as this many steps, because it may take long.
    private static let stepsPerCommand = 2000

    /// Returns the values on the stack as the words of a command. The words are valid while the values stay on the
    /// stack.
    private func command(on stack: LuaStack, _ machine: LuaMachine) throws(LuaError) -> Arguments {
        let count = stack.count
        guard count > 0 else { throw stack.failure("Please specify at least one argument for this redis lib call") }
        try machine.step(Self.stepsPerCommand)
        arguments.truncate(to: 0)
        var byteCount = 0
        for position in 1...count {
            if stack.kind(at: position) == .number {
                // Lua's own conversion would keep only 14 digits.
                withDoubleText(try stack.numberArgument(position)) { stack.push($0) }
                stack.replace(position)
            }
            guard let word = stack.bytes(at: position) else {
                throw stack.failure("Lua redis lib command arguments must be strings or integers")
            }
            arguments.append(word)
            byteCount += word.count
        }
        // A script could pass one large string thousands of times.
        guard byteCount <= machine.byteLimit else { throw .outOfMemory }
        return arguments.slice(from: 0, count: count)
    }

    // MARK: Settings of the run

    private func setProtocolVersion(_: LuaMachine, _ stack: LuaStack) throws(LuaError) -> Int {
        guard stack.count == 1 else { throw stack.failure("redis.setresp() requires one argument.") }
        let version = stack.number(at: 1)?.truncated ?? 0
        guard version == 2 || version == 3 else { throw stack.failure("RESP version must be 2 or 3.") }
        protocolVersion = UInt8(version)
        return 0
    }

    private func setRecording(_: LuaMachine, _ stack: LuaStack) throws(LuaError) -> Int {
        guard stack.count == 1 else { throw stack.failure("redis.set_repl() requires one argument.") }
        let flags = stack.number(at: 1)?.truncated ?? 0
        guard (0...3).contains(flags) else {
            throw stack.failure("Invalid replication flags. Use REPL_AOF, REPL_REPLICA, REPL_ALL or REPL_NONE.")
        }
        host.recordScript(inFile: flags & 1 != 0, forReplicas: flags & 2 != 0)
        return 0
    }

    // MARK: Other functions

    private static let longestLogLine = 64 << 10

    private func log(_: LuaMachine, _ stack: LuaStack) throws(LuaError) -> Int {
        guard stack.count >= 2 else { throw stack.failure("redis.log() requires two arguments or more.") }
        guard let level = stack.number(at: 1)?.truncated else {
            throw stack.failure("First argument must be a number (log level).")
        }
        guard (0...3).contains(level) else { throw stack.failure("Invalid debug level.") }
        var line: [UInt8] = []
        for position in 2...stack.count where line.count < Self.longestLogLine {
            guard let word = stack.bytes(at: position) else { continue }
            if position > 2 { line.append(UInt8(ascii: " ")) }
            line.append(word[0..<min(word.count, Self.longestLogLine)])
        }
        host.logForScript(String(decoding: line, as: UTF8.self), level: Int(level))
        return 0
    }

    private static func digest(_ machine: LuaMachine, _ stack: LuaStack) throws(LuaError) -> Int {
        guard stack.count == 1 else { throw stack.failure("wrong number of arguments") }
        // As in Redis, values of other types count as an empty string.
        if stack.bytes(at: 1) == nil { stack.push("") }
        let text = try stack.stringArgument(-1)
        try machine.step(text.count)
        stack.push(SHA1.hexDigest(of: text))
        return 1
    }

    private static func errorReply(_: LuaMachine, _ stack: LuaStack) throws(LuaError) -> Int {
        guard stack.count == 1, stack.kind(at: 1) == .string else { return refuseReplyArguments(stack) }
        var text = try stack.stringArgument(1).beforeZero.array
        if text.first == UInt8(ascii: "-") { text.removeFirst() }
        while text.last?.isLineEnd == true { text.removeLast() }
        // The first of several words is the error code.
        if !text.contains(UInt8(ascii: " ")) { text.insert(contentsOf: "ERR ".utf8, at: 0) }
        text.withBytes { stack.push($0) }
        stack.wrap(inField: "err")
        return 1
    }

    private static func statusReply(_: LuaMachine, _ stack: LuaStack) -> Int {
        guard stack.count == 1, stack.kind(at: 1) == .string else { return refuseReplyArguments(stack) }
        stack.wrap(inField: "ok")
        return 1
    }

    /// Returns an error table to the script. As in Redis, the error is not raised.
    private static func refuseReplyArguments(_ stack: LuaStack) -> Int {
        _ = stack.failure("wrong number or type of arguments")
        return 1
    }
}

extension LuaStack {
    /// Pushes an error in the form that the errors of commands have. Returns the `LuaError` that raises it.
    func failure(_ error: ScriptError) -> LuaError {
        push(error.text)
        wrap(inField: "err")
        return .value
    }

    func failure(_ reason: String) -> LuaError { failure(ScriptError(reason)) }
}
