// A safe interface to the stack through which Lua and Swift exchange values.

internal import ApusProtocol
internal import CApusLua

/// The stack of a running function. Positions count from 1, or from -1 at the top.
///
/// Unless `malloc` fails, no operation raises a Lua error. Only `call` runs Lua code: tables are accessed without their
/// metatables.
/// Memory: the `LuaMachine` owns the state. The bytes of a string are valid while Lua can reach the string.
/// Invariant: a function that pushes more than a few dozen values checks `hasRoom`.
@safe
struct LuaStack {
    /// The types of values, with the numbers of lua.h.
    enum Kind: Int32 {
        case absent = -1
        case `nil`, boolean, pointer, number, string, table, function, userdata, thread
    }

    let state: OpaquePointer

    var count: Int { Int(unsafe lua_gettop(state)) }
    /// Whether there is room for a dozen more values, and for another level of recursion.
    var hasRoom: Bool { unsafe apus_lua_has_room(state) }

    func truncate(to count: Int) { unsafe lua_settop(state, Int32(count)) }
    func pop(_ count: Int = 1) { unsafe lua_settop(state, Int32(-count - 1)) }
    /// Moves the top value to `position`. The values from there on move up.
    func insert(at position: Int) { unsafe lua_insert(state, Int32(position)) }
    /// Pops a value, and stores it at `position`.
    func replace(_ position: Int) { unsafe lua_replace(state, Int32(position)) }

    // MARK: Reading

    func kind(at position: Int) -> Kind { Kind(rawValue: unsafe lua_type(state, Int32(position))) ?? .userdata }

    func typeName(at position: Int) -> String {
        unsafe String(cString: lua_typename(state, kind(at: position).rawValue))
    }

    /// Identifies a table.
    func address(at position: Int) -> Int { unsafe Int(bitPattern: lua_topointer(state, Int32(position))) }
    func isNil(at position: Int) -> Bool { kind(at: position).rawValue <= Kind.nil.rawValue }
    func isTrue(at position: Int) -> Bool { unsafe lua_toboolean(state, Int32(position)) != 0 }

    /// Returns a number, or the value of a string that spells one.
    func number(at position: Int) -> Double? {
        var isNumber: Int32 = 0
        let number = unsafe lua_tonumberx(state, Int32(position), &isNumber)
        return isNumber != 0 ? number : nil
    }

    /// Returns the bytes of a string; a zero byte follows them. A number is replaced by its text first.
    func bytes(at position: Int) -> Bytes? {
        var count = 0
        guard let base = unsafe lua_tolstring(state, Int32(position), &count) else { return nil }
        return unsafe Bytes(base: base, count: count)
    }

    // MARK: Pushing

    func pushNil() { unsafe lua_pushnil(state) }
    /// Pushes `cjson.null`.
    func pushNullPointer() { unsafe lua_pushlightuserdata(state, nil) }
    func push(_ value: Bool) { unsafe lua_pushboolean(state, value ? 1 : 0) }
    func push(_ value: Double) { unsafe lua_pushnumber(state, value) }
    func push(_ value: Int) { push(Double(value)) }
    func push(_ bytes: Bytes) {
        unsafe lua_pushlstring(state, bytes.base.assumingMemoryBound(to: CChar.self), bytes.count)
    }
    func push(_ text: StaticString) { unsafe push(Bytes(base: text.utf8Start, count: text.utf8CodeUnitCount)) }
    @_disfavoredOverload
    func push(_ text: String) { Array(text.utf8).withBytes { push($0) } }
    func pushCopy(of position: Int) { unsafe lua_pushvalue(state, Int32(position)) }

    // MARK: Tables

    /// Pushes an empty table. The counts are hints for its capacity.
    func pushTable(elementCount: Int = 0, fieldCount: Int = 0) {
        unsafe lua_createtable(state, Int32(min(elementCount, 1 << 20)), Int32(min(fieldCount, 1 << 16)))
    }

    /// Pushes a field of the table at `position`, which must count from the bottom. Returns the type of the field.
    @discardableResult
    func pushField(_ name: StaticString, of position: Int) -> Kind {
        push(name)
        unsafe lua_rawget(state, Int32(position))
        return kind(at: -1)
    }

    /// Pushes a field like `pushField`, and returns its bytes if it is a string.
    func pushString(_ name: StaticString, of position: Int) -> Bytes? {
        pushField(name, of: position) == .string ? bytes(at: -1) : nil
    }

    @discardableResult
    func pushElement(_ index: Int, of position: Int) -> Kind {
        unsafe lua_rawgeti(state, Int32(position), Int32(clamping: index))
        return kind(at: -1)
    }

    /// Pops a value, and stores it in the table below it.
    func setElement(_ index: Int) { unsafe lua_rawseti(state, -2, Int32(clamping: index)) }

    /// Pops a value, and stores it in the table below it.
    func setField(_ name: StaticString) {
        push(name)
        insert(at: -2)
        unsafe lua_rawset(state, -3)
    }

    /// Pops a value and its key, and stores them in the table below them.
    func setPair() throws(LuaError) {
        switch kind(at: -2) {
        case .nil: throw .text("table index is nil")
        case .number where number(at: -2)?.isNaN == true: throw .text("table index is NaN")
        default: setPairWithValidKey()
        }
    }

    /// Like `setPair`. The key must be neither nil nor NaN.
    func setPairWithValidKey() { unsafe lua_rawset(state, -3) }

    /// Replaces the top value by a table with this value as its only field.
    func wrap(inField name: StaticString) {
        pushTable(fieldCount: 1)
        insert(at: -2)
        setField(name)
    }

    /// Calls `body` with the positions of each key and value of a table, until it returns false.
    ///
    /// `position` must count from the bottom. `body` must not call `bytes(at:)` for a key that is a number.
    @inline(__always)
    func forEachPair(of position: Int, _ body: (_ key: Int, _ value: Int) throws(LuaError) -> Bool) throws(LuaError) {
        pushNil()
        let key = count
        while unsafe lua_next(state, Int32(position)) != 0 {
            guard try body(key, key + 1) else { return truncate(to: key - 1) }
            truncate(to: key)
        }
    }

    func pairCount(of position: Int) throws(LuaError) -> Int {
        var count = 0
        try forEachPair(of: position) { _, _ in
            count += 1
            return true
        }
        return count
    }

    /// Returns the number of keys of a table and the largest one; nil if a key is not a positive integer.
    func arrayShape(of position: Int) throws(LuaError) -> (count: Int, lastIndex: Int)? {
        var (count, lastIndex, isArray) = (0, 0, true)
        try forEachPair(of: position) { key, _ in
            let index = kind(at: key) == .number ? number(at: key).flatMap { Int(exactly: $0) } ?? 0 : 0
            (count, lastIndex, isArray) = (count + 1, max(lastIndex, index), index > 0)
            return isArray
        }
        return isArray ? (count, lastIndex) : nil
    }

    // MARK: References

    /// Pops a value, and keeps it alive until `release`.
    func retain() -> LuaReference { LuaReference(number: unsafe luaL_ref(state, LUA_REGISTRYINDEX)) }
    func release(_ reference: LuaReference) { unsafe luaL_unref(state, LUA_REGISTRYINDEX, reference.number) }
    func push(_ reference: LuaReference) { unsafe lua_rawgeti(state, LUA_REGISTRYINDEX, reference.number) }

    // MARK: Functions

    /// The position of the value that was attached to the running Swift function. Further ones count down.
    static let attachment = Int(LUA_GLOBALSINDEX) - 2

    /// Replaces the top values by a Swift function to which these values are attached.
    func attach(_ count: Int = 1, to function: LuaMachine.FunctionNumber) {
        unsafe apus_lua_push_function(state, function.rawValue, Int32(count))
    }

    /// Pops a table, which becomes the globals of the function below it.
    func setGlobalsOfFunction() { unsafe lua_setfenv(state, -2) }

    /// Returns the bytecode of the Lua function on top of the stack.
    func dumpFunction() -> [UInt8] {
        var dump: [UInt8] = []
        let append: lua_Writer = { _, base, count, dump in
            let part = unsafe UnsafeRawBufferPointer(start: base, count: count)
            unsafe dump?.assumingMemoryBound(to: [UInt8].self).pointee.append(contentsOf: part)
            return 0
        }
        _ = unsafe withUnsafeMutablePointer(to: &dump) { unsafe lua_dump(state, append, $0) }
        return dump
    }

    /// Replaces a function and its arguments by its first result.
    func call(argumentCount: Int) throws(LuaError) {
        guard unsafe apus_lua_call(state, Int32(argumentCount)) == 0 else { throw .value }
    }

    /// Pushes a box with a copy of `value`. Lua's garbage collector owns the box. Scripts must not be able to reach it.
    func pushBox<Value: BitwiseCopyable>(_ value: Value) {
        unsafe lua_newuserdata(state, MemoryLayout<Value>.size).storeBytes(of: value, as: Value.self)
    }

    /// The content of a box that `pushBox` has created for the same type.
    subscript<Value: BitwiseCopyable>(box position: Int) -> Value {
        get { unsafe lua_touserdata(state, Int32(position)).loadUnaligned(as: Value.self) }
        nonmutating set { unsafe lua_touserdata(state, Int32(position)).storeBytes(of: newValue, as: Value.self) }
    }
}

/// A Lua value that Swift code keeps alive.
public struct LuaReference {
    fileprivate let number: Int32
}
