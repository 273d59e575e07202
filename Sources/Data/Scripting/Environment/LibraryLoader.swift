// `redis.register_function`, with which the code of a library announces its functions.

internal import ApusProtocol

public struct RegisteredFunction {
    public let name: String
    public let description: [UInt8]?
    public let flags: ScriptFlags
    public let code: LuaReference
}

final class LibraryLoader {
    /// The arguments of one call.
    private struct Request {
        var name: String?
        var description: [UInt8]?
        var flags: ScriptFlags = []
        var hasCallback = false
    }

    /// The functions so far, by their names in lower case; nil while no library is being loaded.
    private var functions: [String: RegisteredFunction]?
    /// The size of the functions' names and descriptions, which Lua's memory limit does not include.
    private var byteCount = 0

    /// The position of the callback on the stack.
    private static let callback = 2

    func begin() { (functions, byteCount) = ([:], 0) }

    /// Returns the registered functions in the order of their names.
    func end() -> [RegisteredFunction] {
        defer { functions = nil }
        return functions?.values.sorted { $0.name < $1.name } ?? []
    }

    func register(_: LuaMachine, _ stack: LuaStack) throws(LuaError) -> Int {
        guard functions != nil else {
            throw stack.failure("redis.register_function can only be called on FUNCTION LOAD command")
        }
        let request = try stack.count == 1 ? namedArguments(stack) : positionalArguments(stack)
        guard let name = request.name else {
            throw stack.failure("redis.register_function must get a function name argument")
        }
        guard request.hasCallback else { throw stack.failure("redis.register_function must get a callback argument") }
        byteCount += name.utf8.count + (request.description?.count ?? 0)
        guard byteCount <= LuaMachine.longestSource else { throw .outOfMemory }
        do { try ScriptHeader.check(name: name) } catch { throw stack.failure(error) }
        guard functions?[name.lowercased()] == nil else {
            throw stack.failure("Function already exists in the library")
        }
        stack.pushCopy(of: Self.callback)
        functions?[name.lowercased()] =
            RegisteredFunction(name: name, description: request.description, flags: request.flags, code: stack.retain())
        return 0
    }

    private func positionalArguments(_ stack: LuaStack) throws(LuaError) -> Request {
        guard stack.count == 2 else { throw stack.failure("wrong number of arguments to redis.register_function") }
        guard let name = stack.bytes(at: 1) else {
            throw stack.failure("first argument to redis.register_function must be a string")
        }
        guard stack.kind(at: Self.callback) == .function else {
            throw stack.failure("second argument to redis.register_function must be a function")
        }
        return Request(name: name.text, hasCallback: true)
    }

    private func namedArguments(_ stack: LuaStack) throws(LuaError) -> Request {
        guard stack.kind(at: 1) == .table else {
            throw stack.failure(
                "calling redis.register_function with a single argument is only applicable to Lua table "
                    + "(representing named arguments)."
            )
        }
        var request = Request()
        stack.pushNil()  // Reserves the position of the callback.
        try stack.forEachPair(of: 1) { key, value throws(LuaError) in
            // `bytes` changes a key that is a number. That does no harm, because such a key ends the loop.
            guard let name = stack.bytes(at: key)?.text.lowercased() else {
                throw stack.failure("named argument key given to redis.register_function is not a string")
            }
            try read(name, at: value, of: stack, into: &request)
            return true
        }
        return request
    }

    private func read(_ name: String, at value: Int, of stack: LuaStack, into request: inout Request) throws(LuaError) {
        switch name {
        case "function_name", "description":
            guard let text = stack.bytes(at: value) else {
                throw stack.failure("\(name) argument given to redis.register_function must be a string")
            }
            if name == "description" { request.description = text.array } else { request.name = text.text }
        case "callback":
            guard stack.kind(at: value) == .function else {
                throw stack.failure("callback argument given to redis.register_function must be a function")
            }
            stack.replace(Self.callback)
            request.hasCallback = true
        case "flags": request.flags = try flags(at: value, of: stack)
        default: throw stack.failure("unknown argument given to redis.register_function")
        }
    }

    private func flags(at table: Int, of stack: LuaStack) throws(LuaError) -> ScriptFlags {
        guard stack.kind(at: table) == .table else {
            throw stack.failure("flags argument to redis.register_function must be a table representing function flags")
        }
        var (flags, index): (ScriptFlags, Int) = ([], 1)
        while stack.pushElement(index, of: table) != .nil {
            guard let flag = stack.bytes(at: -1).flatMap({ ScriptFlags(name: $0.text.lowercased()) }) else {
                throw stack.failure("unknown flag given")
            }
            flags.insert(flag)
            stack.pop()
            index += 1
        }
        return flags
    }
}
