// One Lua interpreter, with limits for its memory and a way to stop it.

internal import ApusProtocol
internal import CApusLua

/// Memory: owns the Lua state and its context. Thread: one at a time.
@safe
final class LuaMachine {
    /// A function that scripts can call. Returns the number of results that it has pushed.
    typealias Function = (LuaMachine, LuaStack) throws(LuaError) -> Int

    struct FunctionNumber { let rawValue: Int32 }

    /// The stack of the main coroutine.
    let stack: LuaStack
    /// Called regularly while a script runs. It may call `abort`.
    var poll: () -> Void = {}
    /// Whether sources pass the `StatementMarker`.
    var marksStatements = false
    /// The captures of the last pattern match.
    var captures = [PatternMatcher.Capture](repeating: .init(), count: PatternMatcher.captureLimit)

    private let context = UnsafeMutablePointer<apus_lua_context>.allocate(capacity: 1)
    private var functions: [Function] = []
    /// Strings under construction. A nested call appends its string after that of its caller.
    private let output = ReplyBuffer(capacity: 1024)
    private var stepsUntilPoll = 0
    /// The reason why the last run was aborted; nil if it was not.
    private(set) var abortText: String?

    /// Longer sources are refused. The compiler cannot be interrupted, and counts in 32 bits.
    static let longestSource = 16 << 20
    private static let stepsPerPoll = 20_000

    init(hasOwnHeap: Bool = apus_lua_needs_own_heap()) {
        unsafe context.initialize(to: apus_lua_context())
        guard let state = unsafe apus_lua_open(context, hasOwnHeap) else {
            preconditionFailure("there is no memory for Lua")
        }
        stack = unsafe LuaStack(state: state)
        byteLimit = .max
        unsafe context.pointee.owner = Unmanaged.passUnretained(self).toOpaque()
        unsafe context.pointee.poll = { unsafe Unmanaged<LuaMachine>.fromOpaque($0).takeUnretainedValue().poll() }
        unsafe context.pointee.call = { owner, state, number in
            unsafe Unmanaged<LuaMachine>.fromOpaque(owner)._withUnsafeGuaranteedRef {
                unsafe $0.call(Int(number), LuaStack(state: state))
            }
        }
    }

    deinit {
        unsafe apus_lua_close(stack.state)
        unsafe context.deallocate()
    }

    // MARK: Memory

    var usedBytes: Int { unsafe context.pointee.used_bytes }

    var byteLimit: Int {
        get { unsafe context.pointee.byte_limit }
        set { unsafe context.pointee.byte_limit = newValue }
    }

    func collectGarbage() {
        unsafe lua_gc(stack.state, LUA_GCCOLLECT, 0)
    }

    // MARK: Running Lua code

    /// Compiles Lua 5.1 source text, and pushes the function. If that fails, pushes the error and returns false.
    func compile(_ source: Bytes, name: String, on stack: LuaStack) -> Bool {
        guard source.count <= Self.longestSource else {
            stack.push("the source is longer than \(Self.longestSource) bytes")
            return false
        }
        let translated = SourceTranslator.translate(source)
        if marksStatements {
            if compile(forLuaJIT: translated.withBytes(StatementMarker.mark), name: name, on: stack) { return true }
            // A mark must neither appear in an error, nor take a source beyond a limit of the compiler.
            stack.pop()
        }
        return compile(forLuaJIT: translated, name: name, on: stack)
    }

    /// Like `compile`, for source text that needs no translation.
    func compile(forLuaJIT source: [UInt8], name: String, on stack: LuaStack) -> Bool {
        unsafe context.pointee.is_limited = true
        defer { unsafe context.pointee.is_limited = false }
        return source.withBytes { text in
            // The mode "t" refuses bytecode, which LuaJIT would not verify.
            unsafe luaL_loadbufferx(stack.state, text.base.assumingMemoryBound(to: CChar.self), text.count, name, "t")
                == 0
        }
    }

    /// Replaces a function and its arguments by its first result. If it fails, pushes the error and returns false.
    func run(argumentCount: Int) -> Bool {
        abortText = nil
        let status = unsafe apus_lua_run(stack.state, Int32(argumentCount))
        output.clear()
        guard isAborted else { return status == 0 }
        stack.pop()
        stack.push(abortText ?? "C stack overflow")
        return false
    }

    /// The line at which the last run has failed, if it is known.
    var errorLine: Int? { unsafe context.pointee.error_line > 0 ? Int(context.pointee.error_line) : nil }

    private var isAborted: Bool { unsafe context.pointee.is_aborted }

    /// Ends the running script with an error that it cannot catch.
    func abort(_ text: String) {
        abortText = text
        unsafe context.pointee.is_aborted = true
    }

    /// Pushes the error value that a script sees while it is aborted.
    func pushAbortValue() { unsafe apus_lua_push_abort(stack.state) }

    /// Pops a table, which becomes the globals of all code that is compiled later.
    func setGlobals() { unsafe lua_replace(stack.state, LUA_GLOBALSINDEX) }

    // MARK: Swift functions

    func register(_ function: @escaping Function) -> FunctionNumber {
        functions.append(function)
        return FunctionNumber(rawValue: Int32(functions.count - 1))
    }

    /// Pushes a table of functions.
    func pushLibrary(_ members: KeyValuePairs<StaticString, Function>) {
        stack.pushTable(fieldCount: members.count)
        for (name, function) in members {
            stack.pushNil()
            stack.attach(to: register(function))
            stack.setField(name)
        }
    }

    private func call(_ number: Int, _ stack: LuaStack) -> Int32 {
        do {
            return Int32(try functions[number](self, stack))
        } catch {
            switch error {
            case .value: return Int32(APUS_LUA_RAISE_VALUE)
            case .text(let text):
                stack.truncate(to: 0)
                stack.push(text)
                return Int32(APUS_LUA_RAISE_TEXT)
            case .argument(let position, let text):
                stack.truncate(to: 0)
                stack.push(position)
                stack.push(text)
                return Int32(APUS_LUA_RAISE_ARGUMENT)
            }
        }
    }

    /// Counts work of a Swift function. Loops call this, so that they respect the memory limit and can be aborted.
    @inline(__always)
    func step(_ count: Int = 1) throws(LuaError) {
        stepsUntilPoll &-= count
        if stepsUntilPoll < 0 { try checkLimits() }
    }

    /// Counts the visit of a table. That can take long even if the table is empty, because it keeps its capacity.
    func stepIntoTable() throws(LuaError) { try step(500) }

    @inline(never)
    private func checkLimits() throws(LuaError) {
        stepsUntilPoll = Self.stepsPerPoll
        poll()
        if isAborted { throw .text("aborted") }
        if usedBytes + output.count > byteLimit { throw .outOfMemory }
    }

    /// Pushes the string that `body` appends to a buffer. `body` must count a step for each byte of large pieces.
    @inline(__always)
    func pushString(on stack: LuaStack, _ body: (ReplyBuffer) throws(LuaError) -> Void) throws(LuaError) {
        let start = output.mark
        defer { output.rewind(to: start) }
        try body(output)
        guard output.count <= byteLimit else { throw .outOfMemory }
        stack.push(output.bytes(since: start))
    }
}
