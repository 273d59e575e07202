// LuaJIT's headers, and the functions around it that are written in C, mainly because Lua errors unwind through them.
//
// An error must never unwind through Swift code. So Swift functions return their errors, and C code raises them.

#pragma once

#include <luajit-2.1/lauxlib.h>
#include <luajit-2.1/lua.h>
#include <stdbool.h>

/// Results of `apus_lua_context.call` that raise an error. Other results are the number of returned values.
enum {
    /// Raises the value on top of the stack.
    APUS_LUA_RAISE_VALUE = -1,
    /// Raises the text on top of the stack, after the caller's line number.
    APUS_LUA_RAISE_TEXT = -2,
    /// Raises an error about an argument. The stack ends with the argument's position and a text.
    APUS_LUA_RAISE_ARGUMENT = -3,
};

/// The limits and callbacks of one Lua state.
typedef struct {
    void *_Nullable owner;
    /// Runs the Swift function with this number.
    int (*_Nullable call)(void *_Nonnull owner, lua_State *_Nonnull state, int number);
    /// Called regularly while Lua code runs. It may set `is_aborted`.
    void (*_Nullable poll)(void *_Nonnull owner);
    /// LuaJIT's own allocator and its heap; NULL if the memory comes from `malloc`.
    lua_Alloc _Nullable own_allocator;
    void *_Nullable own_heap;
    size_t used_bytes;
    size_t byte_limit;
    /// Whether allocations above the limit fail. It is true only while Lua code runs or is compiled.
    bool is_limited;
    /// Whether the script must end. Each further instruction raises an error, so `pcall` cannot keep the script alive.
    bool is_aborted;
    /// The position of the C stack when the script began.
    size_t stack_start;
    /// The line of the last error that the script did not catch; 0 if it is unknown.
    int error_line;
} apus_lua_context;

/// Whether `malloc` may return addresses from 2⁴⁷ on, as on arm64. LuaJIT cannot use them. Its own allocator asks the
/// kernel for lower ones.
bool apus_lua_needs_own_heap(void);

/// Creates a state with the libraries base, table, string, math and bit. The JIT compiler is off.
lua_State *_Nullable apus_lua_open(apus_lua_context *_Nonnull context, bool has_own_heap);

void apus_lua_close(lua_State *_Nonnull state);

/// Pushes the Swift function with this number. It pops `value_count` values, which follow the number as upvalues.
void apus_lua_push_function(lua_State *_Nonnull state, int number, int value_count);

/// Pushes the error value of aborted scripts.
void apus_lua_push_abort(lua_State *_Nonnull state);

/// Like `lua_pcall` with one result, for a whole script. Sets `error_line`.
int apus_lua_run(lua_State *_Nonnull state, int argument_count);

/// Like `lua_pcall` with one result, for a Swift function that calls back into its script.
int apus_lua_call(lua_State *_Nonnull state, int argument_count);

/// Returns whether there is room for some more values on the Lua stack, and for another level of recursion.
bool apus_lua_has_room(lua_State *_Nonnull state);

/// Writes a number to `text`, which must have 32 bytes. `digit_count` is at most 17. Returns the length.
int apus_lua_format(char *_Nonnull text, double number, int digit_count);

/// Holds the largest double with 99 digits after the point.
enum { APUS_LUA_CONVERSION_CAPACITY = 512 };

/// Like `snprintf` for one number. Returns the length.
///
/// `format` ends with `conversion`, after an `l` for integers. Its width and precision have at most two digits.
int apus_lua_convert(char *_Nonnull text, const char *_Nonnull format, char conversion, double number);

/// Returns the offset of `part` in `text`, or -1. Swift does not import `memmem`.
long apus_lua_search(const void *_Nonnull text, size_t count, const void *_Nonnull part, size_t part_count);

/// A stack on which a function can pause, while its thread goes on with other work.
typedef struct apus_fiber apus_fiber;

/// Returns NULL if the system refuses the memory.
apus_fiber *_Nullable apus_fiber_create(void (*_Nonnull body)(void *_Nonnull), void *_Nonnull argument);

/// The body must not be suspended.
void apus_fiber_destroy(apus_fiber *_Nonnull fiber);

/// Runs the body until it suspends or returns. After a return, the next call begins it again.
void apus_fiber_resume(apus_fiber *_Nonnull fiber);

/// Called by the body.
void apus_fiber_suspend(apus_fiber *_Nonnull fiber);
